//go:build machines

package machines

import (
	"os"
	"strings"
	"testing"
)

const (
	packageDir  = home + "/earshot/cmd/earshot/package"
	inContainer = "docker exec earshot /earshot "
)

// builderImage stands in for Go's image, because the lab reaches no registry. Its compiler delivers the program under
// test. TestTheContainer in e2e/packages really compiles.
const builderImage = `set -e
cp -a /srv/image /tmp/go
mkdir -p /tmp/go/etc/ssl/certs
cd /tmp/go
cp /usr/bin/earshot built
touch etc/ssl/certs/ca-certificates.crt
printf '#!/bin/sh\nmv /built /earshot\n' >bin/go
chmod +x bin/go
tar -c . | docker import - golang:1.27
dpkg --purge earshot`

// composedPair has two nodes whose agents run in Docker, as the manual says. A command starts their servers.
func composedPair(t *testing.T, server string) *Lab {
	t.Helper()
	l := Start(t, Options{Nodes: 2, Docker: true})
	l.Each(func(m *Machine) {
		for _, name := range []string{"Containerfile", "compose.yaml", "earshot-container.service"} {
			text, err := os.ReadFile("../../cmd/earshot/package/" + name)
			m.must(err)
			m.Write(packageDir+"/"+name, string(text))
		}
		m.Write(packageDir+"/notices", "#!/bin/sh\n")
		m.Run(builderImage)
		m.Run(server)
		m.socket = "/run/earshot/earshot.sock"
	})
	r := pairPageRunner(l)
	r.dir = packageDir
	r.follow("containers.md#Earshot in Docker")
	l.AwaitShares()
	l.Nodes[0].Run(inContainer + "check")
	t.Cleanup(func() {
		for _, m := range l.Nodes {
			if t.Failed() {
				log, _ := m.Try("docker logs --tail 150 earshot") // it may be off
				t.Logf("agent of %s:\n%s", m.Name, log)
			}
		}
	})
	return l
}

// drainsEach does something to one node after the other. No request may fail.
func (l *Lab) drainsEach(t *testing.T, maintain func(*Machine)) {
	clients := l.Load(Traffic{Downloads: true})
	l.planned(t, func() {
		for _, m := range l.Nodes {
			maintain(m)
			l.AwaitShares()
		}
	})
	seen := clients.Stop()
	if len(seen.Failed)+len(seen.Cut) > 0 {
		t.Error(seen)
	}
}

// restartsContainers restarts each agent, and makes its container anew. No client may notice.
func (l *Lab) restartsContainers(t *testing.T) {
	clients := l.Load(Traffic{Open: true})
	for _, command := range []string{"restart", "up --detach --force-recreate"} {
		for _, m := range l.Nodes {
			m.Run("cd " + packageDir + " && docker compose " + command)
			m.Await(inContainer + "status")
		}
	}
	seen := clients.Stop()
	if !seen.Unnoticed() {
		t.Error(seen)
	}
}

func TestEarshotInDocker(t *testing.T) {
	t.Parallel()
	l := composedPair(t, "docker run -d --name web --restart always -p 80:80 server")
	l.Step("the agents restart", l.restartsContainers)
	l.Step("a server hangs", func(*testing.T) {
		l.Nodes[1].Run("docker exec web killall -STOP nginx")
		l.AwaitServed(l.Nodes[0])
		l.Nodes[1].Run("docker exec web killall -CONT nginx")
		l.restore()
	})
	l.Step("the hosts reboot", func(t *testing.T) { l.drainsEach(t, (*Machine).Reboot) })
	l.Step("the engines restart", func(t *testing.T) {
		l.drainsEach(t, func(m *Machine) { m.Run("systemctl restart docker") })
	})
	l.Step("an engine crashes", func(*testing.T) {
		m := l.Nodes[1]
		m.Run("systemctl kill --kill-whom=main --signal=KILL docker")
		m.Await("systemctl show --property=NRestarts docker | grep -v =0 && systemctl is-active docker && systemctl is-active earshot-container")
		l.restore()
		l.AwaitServed()
	})
	l.Step("a host without the unit hands its clients over", func(t *testing.T) {
		voter, _ := l.Leader()
		voter.Run("systemctl disable --now earshot-container && docker start earshot")
		l.restore()
		clients := l.Load(Traffic{})
		since := strings.TrimSpace(voter.Run("date +%s"))
		voter.Reboot()
		l.AwaitShares()
		clients.Stop()
		log := voter.Run("docker logs --since " + since + " earshot")
		if !strings.Contains(log, `msg="draining `) {
			t.Errorf("the node has kept its buckets:\n%s", log)
		}
	})
	l.Step("the agents restart with one active node", func(t *testing.T) {
		l.Nodes[0].Run(inContainer + "service set web active=one --yes")
		l.Eventually("one node serves", func() error {
			seen := l.Probe(0)
			if seen.ServedBy(l.Nodes[0]) == nil {
				return nil
			}
			return seen.ServedBy(l.Nodes[1])
		})
		l.restartsContainers(t)
	})
}

func TestEarshotInDockerDrainsAServerOfTheHost(t *testing.T) {
	t.Parallel()
	l := composedPair(t, "systemctl enable --now nginx")
	l.drainsEach(t, (*Machine).Reboot)
}

func TestEarshotInDockerStopsAndLeaves(t *testing.T) {
	t.Parallel()
	l := composedPair(t, "systemctl enable --now nginx")
	n1, n2 := l.Nodes[0], l.Nodes[1]
	const compose = "cd " + packageDir + " && docker compose "
	leave := func() {
		r := pairPageRunner(l)
		r.dir = packageDir
		r.follow("containers.md#Remove a node whose Earshot runs in Docker")
		left := n2.Run("nft list tables && ip -brief address && ls /var/lib/earshot && docker ps --all")
		for _, trace := range []string{"earshot", VIP + "/", "raft.db"} {
			if strings.Contains(left, trace) {
				t.Errorf("%s is left:\n%s", trace, left)
			}
		}
	}
	l.Step("a node leaves, and joins again", func(*testing.T) {
		leave()
		l.AwaitServed(n1)
		n2.Run(compose + "run --rm " + JoinCommand(n1.Run(inContainer+"invite")))
		n2.Run(compose + "up --detach && systemctl enable --now earshot-container")
		l.AwaitShares()
	})
	l.Step("the active node stops", func(t *testing.T) {
		l.Each((*Machine).startBroker)
		n1.Run(inContainer + "service remove web --yes")
		n1.Run(inContainer + "service add " + VIP + " 1883 active=one check=none --yes")
		l.awaitBroker(t)
		m := l.told(t, func(m *Machine) { m.Run("systemctl stop earshot-container") })
		m.Run("systemctl start earshot-container")
		m.Await(inContainer + "status")
	})
	l.Step("leave ends with the agent's container", func(t *testing.T) {
		said, _ := n2.Try(inContainer + "leave --yes") // the engine kills it
		if !strings.Contains(said, "docker compose run --rm earshot leave") {
			t.Errorf("it does not say how to finish:\n%s", said)
		}
		leave()
	})
}
