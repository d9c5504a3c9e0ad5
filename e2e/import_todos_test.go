package e2e

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// todoList is an imported config on its way to one machine.
type todoList struct{ config string }

func (l *todoList) replace(pattern, with string) {
	l.config = regexp.MustCompile("(?m)"+pattern).ReplaceAllString(l.config, with)
}

// on does a step if a TODO asks for it, and ticks that off.
func (l *todoList) on(todo string, step func()) {
	before := l.config
	l.replace("TODO: "+todo, "")
	if l.config != before {
		step()
	}
}

// completeTODOs returns the config of one machine. A TODO that it does not know fails the test.
func (s shape) completeTODOs(t *testing.T, config string, m *machine, all []*machine) string {
	t.Helper()
	l := &todoList{config}
	l.on("write the virtual IP, and uncomment the service", func() {
		l.replace(`^  # (\w+:|  )`, "  $1")
		l.replace(`^services: \{\} .*`, "services:")
		l.replace(`ADDRESS/24 +# TODO: the virtual IP.*`, s.vip+"/24")
	})
	s.completeNodes(l, m, all)
	s.completeServer(l, m)
	// These ask for what is true in the lab.
	l.on("("+strings.Join([]string{
		"before you start Earshot", "this server was a standby", "any node that passes the check can be active", "nodes lacks the machines",
		"this may be a router's address", "one node serves at a time", "make sure that only the primary passes", "it has no statusurl",
		"with direct routing", "with NAT", "this is the load balancer's interface", "the old check went to", "Earshot replaces HAProxy",
		"not imported: start it on every node at boot", "this differs between servers", "this agent is taken for IPaddr2",
	}, "|")+")", func() {})
	if open := regexp.MustCompile("TODO:.*").FindAllString(l.config, -1); open != nil {
		t.Fatalf("the test cannot complete %q", open)
	}
	return l.config
}

// completeNodes leaves the peers that the import has found, unless a TODO gives a reason for others.
func (s shape) completeNodes(l *todoList, m *machine, all []*machine) {
	var peers []string
	for _, peer := range all {
		peers = append(peers, peer.Port.Addr.String())
	}
	listPeers := func() { l.replace(`^(# )?peers: \[.*\]`, "peers: ["+strings.Join(peers, ", ")+"]") }
	l.replace(`^listen: .*TODO: this node's own address.*`, "listen: "+m.Port.Addr.String())
	l.replace(`interface: .*TODO: the interface towards the clients`, "interface: "+m.Port.Device)
	l.on("check that these are all nodes", func() {})
	l.on("(the own addresses of all nodes|one node has no failover|the files name one server|this server is outside)", listPeers)
	if s.twoMachines {
		l.replace(`# TODO: with two nodes, .* Or write (quorum_loss: survive).*`, "$1")
	}
	l.on("with two nodes, add a witness", listPeers)
	l.on(`this server was a standby. Write weight: 0 into its node's file\n.*  `+m.Port.Addr.String()+"$", func() { l.config += "weight: 0\n" })
}

func (s shape) completeServer(l *todoList, m *machine) {
	l.on("not imported. Write a hook on_role .* that starts this", func() { l.config += "hooks: {on_role: sh -e /run/role}\n" })
	l.on("not imported. Write a hook on_role .* that runs this when EARSHOT_ROLE is active", func() {
		l.config += `hooks: {on_role: [sh, -c, "[ $EARSHOT_ROLE != active ] || /run/old/assign.sh"]}` + "\n"
	})
	check := "{tcp: '127.0.0.1:" + strconv.Itoa(int(s.server.port)) + "'}"
	l.on("remove only this address from Pacemaker, and give its service a check that passes where Pacemaker runs the writer", func() {
		check = `{exec: redis-cli role, expect: "/^master/"}`
	})
	l.replace("# TODO: it has no health check.*", "check: "+check)
	l.on("the server has another port than clients use", func() {
		m.sh("rm /run/start")
		m.add("/run/start", s.mended)
		l.replace(`127\.0\.0\.1:808\d`, "127.0.0.1:80")
	})
	l.on("make sure that this tests the node's own server, and fails by its exit status", func() {
		m.sh("sed -i 's/systemctl stop keepalived/exit 1/' /run/old/*.sh")
	})
}
