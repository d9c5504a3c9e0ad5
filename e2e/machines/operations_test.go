//go:build machines

package machines

import "testing"

// replaceMachine boots a dead machine as a new one with its name and address.
func replaceMachine(m *Machine) {
	m.Write("/etc/systemd/system/earshot.service.d/hold.conf", "[Unit]\nConditionPathExists=/nonexistent\n")
	m.Boot()
	m.Run("rm -r /etc/earshot /var/lib/earshot /etc/systemd/system/earshot.service.d && systemctl disable earshot")
}

func TestTheGuideToOperations(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 3})
	l.Form(Joined)
	n1, n2, n3 := l.Nodes[0], l.Nodes[1], l.Nodes[2]
	r := pageRunner{t: t, machines: map[string]*Machine{"n1": n1, "n2": n2, "n3": n3, "new": n3}}

	clients := l.Load(Traffic{Downloads: true})
	r.follow("operations.md#Patch and reboot a node")
	l.AwaitShares()
	r.follow("operations.md#Restart the agent")
	l.AwaitShares()
	seen := clients.Stop()
	if len(seen.Failed)+len(seen.Cut) > 0 {
		t.Error(seen)
	}

	n3.CutPower()
	l.AwaitServed(n1, n2)
	replaceMachine(n3)
	r.follow("operations.md#Replace a dead node")
	l.AwaitShares()
	l.AwaitServed()

	r.follow("recovery.md#A lost or damaged disk")
	l.AwaitShares()
	l.AwaitServed()

	r.follow("operations.md#Remove a node")
	l.AwaitServed(n1, n2)
	n2.Run("earshot leave --yes")
	r.follow("operations.md#Uninstall")
	n1.lacksEarshot()
}

// The mail comes although the survivor has no quorum.
func TestTheGuideToALostLeaderOfTwo(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2})
	l.Form(Joined)
	lost, others := l.Leader()
	left := others[0]
	r := pageRunner{t: t, machines: map[string]*Machine{"n2": left}, each: l.Nodes}
	l.RunAll("systemctl start postfix")
	r.follow("monitoring.md#Get paged")
	lost.Run("systemctl stop nginx")
	lost.Await("grep '^Subject: DEGRADED: n1 cannot serve web, n2 serves' /var/mail/root")
	lost.Run("systemctl start nginx")
	l.AwaitShares()

	lost.CutPower()
	l.AwaitServed(left) // until a client comes, the node cannot tell that it is not cut off
	left.Await("earshot status | grep 'n2 serves alone'")
	left.Await("grep '^Subject: DEGRADED: n1 is down, n2 serves alone' /var/mail/root")
	r.follow("recovery.md#When the majority is lost for good")
	l.AwaitServed(left)

	replaceMachine(lost)
	lost.Run(JoinCommand(left.Run("earshot invite")))
	l.AwaitShares()
	l.AwaitServed()
}

// The third machine only takes the host's command. TestABridgeThatSnoops and TestTwoProxmoxHosts show what the settings do.
func TestTheGuideToProxmox(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 3})
	host := l.Nodes[2]
	host.Run("ip link add vmbr0 type bridge")
	r := pageRunner{t: t, machines: map[string]*Machine{"n1": l.Nodes[0], "n2": l.Nodes[1], "host": host}}
	r.follow("platforms.md#Proxmox VE")
	host.Run("ip -details link show vmbr0 | grep 'mcast_snooping 0'")
	l.AwaitServed(l.Nodes[:2]...)
}
