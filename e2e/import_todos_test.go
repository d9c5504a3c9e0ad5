package e2e

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
)

// importedConfig is the output of an import, which a test completes for one machine.
type importedConfig struct{ config string }

func (c *importedConfig) replace(pattern, with string) {
	c.config = regexp.MustCompile("(?m)"+pattern).ReplaceAllString(c.config, with)
}

// on does a step if a TODO asks for it, and ticks that off.
func (c *importedConfig) on(todo string, step func()) {
	before := c.config
	c.replace("TODO: "+todo, "")
	if c.config != before {
		step()
	}
}

// completeTODOs returns the config of one machine. A TODO that it does not know fails the test.
func (s oldCluster) completeTODOs(t *testing.T, config string, m *machine, all []*machine) string {
	t.Helper()
	c := &importedConfig{config}
	c.on("write the virtual IP, and uncomment the service", func() {
		c.replace(`^  # (\w+:|  )`, "  $1")
		c.replace(`^services: \{\} .*`, "services:")
		c.replace(`ADDRESS/24 +# TODO: the virtual IP.*`, s.vip+"/24")
	})
	s.completeNodes(c, m, all)
	s.completeServer(c, m)
	// These ask for what is true in the lab.
	c.on("("+strings.Join([]string{
		"before you start Earshot", "this server was a standby", "any node that passes the check can be active", "nodes lacks the machines",
		"this may be a router's address", "one node serves at a time", "make sure that only the primary passes", "it has no statusurl",
		"with direct routing", "with NAT", "this is the load balancer's interface", "the old check went to", "Earshot replaces HAProxy",
		"not imported: start it on every node at boot", "this differs between servers", "this agent is taken for IPaddr2",
	}, "|")+")", func() {})
	if open := regexp.MustCompile("TODO:.*").FindAllString(c.config, -1); open != nil {
		t.Fatalf("the test cannot complete %q", open)
	}
	return c.config
}

// completeNodes leaves the peers that the import has found, unless a TODO gives a reason for others.
func (s oldCluster) completeNodes(c *importedConfig, m *machine, all []*machine) {
	var peers []string
	for _, peer := range all {
		peers = append(peers, peer.Port.Addr.String())
	}
	listPeers := func() { c.replace(`^(# )?peers: \[.*\]`, "peers: ["+strings.Join(peers, ", ")+"]") }
	c.replace(`^listen: .*TODO: this node's own address.*`, "listen: "+m.Port.Addr.String())
	c.replace(`interface: .*TODO: the interface towards the clients`, "interface: "+m.Port.Device)
	c.on("check that these are all nodes", func() {})
	c.on("(the own addresses of all nodes|one node has no failover|the files name one server|this server is outside)", listPeers)
	if s.twoMachines {
		c.replace(`# TODO: with two nodes, .* Or write (quorum_loss: survive).*`, "$1")
	}
	c.on("with two nodes, add a witness", listPeers)
	c.on(`this server was a standby. Write weight: 0 into its node's file\n.*  `+m.Port.Addr.String()+"$", func() { c.config += "weight: 0\n" })
}

func (s oldCluster) completeServer(c *importedConfig, m *machine) {
	c.on("not imported. Write a hook on_role .* that starts this", func() { c.config += "hooks: {on_role: sh -e /run/role}\n" })
	c.on("not imported. Write a hook on_role .* that runs this when EARSHOT_ROLE is active", func() {
		c.config += `hooks: {on_role: [sh, -c, "[ $EARSHOT_ROLE != active ] || /run/old/assign.sh"]}` + "\n"
	})
	check := "{tcp: '127.0.0.1:" + strconv.Itoa(int(s.server.port)) + "'}"
	c.on("remove only this address from Pacemaker, and give its service a check that passes where Pacemaker runs the writer", func() {
		check = `{exec: redis-cli role, expect: "/^master/"}`
	})
	c.replace("# TODO: it has no health check.*", "check: "+check)
	c.on("the server has another port than clients use", func() {
		m.sh("rm /run/start")
		m.add("/run/start", s.mended)
		c.replace(`127\.0\.0\.1:808\d`, "127.0.0.1:80")
	})
	c.on("make sure that this tests the node's own server, and fails by its exit status", func() {
		m.sh("sed -i 's/systemctl stop keepalived/exit 1/' /run/old/*.sh")
	})
}
