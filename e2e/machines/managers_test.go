//go:build machines

package machines

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"earshot/e2e/load"
)

// managerReload is what an administrator, netplan or a package upgrade makes a manager do.
type managerReload struct {
	command string
	// drops says that the manager takes the node's own address away for a moment. If that lasts for a lease, the
	// node has failed, and its connections are reset.
	drops bool
}

func managerReloads(manager Manager) []managerReload {
	return map[Manager][]managerReload{
		Networkd: {
			{command: "networkctl reload && networkctl renew " + Device},
			{command: "networkctl reconfigure " + Device, drops: true},
			{command: "systemctl restart systemd-networkd", drops: true},
		},
		NetworkManager: {
			{command: "nmcli device reapply " + Device},
			{command: "systemctl restart NetworkManager"},
			{command: "nmcli connection up lan", drops: true},
		},
		Ifupdown: {{command: "systemctl restart networking", drops: true}},
		Dhcpcd:   {{command: "dhcpcd --rebind " + Device}, {command: "systemctl restart dhcpcd", drops: true}},
	}[manager]
}

// notServed selects the failures that the loss of all nodes' addresses does not explain. Until these are back, a client
// may time out, and a connection that has just opened may be reset. But none is refused.
func notServed(back time.Time) func(load.Record) bool {
	return func(r load.Record) bool {
		connected := r.Client.Port() != 0
		return r.Start.After(back) || !connected && r.Failure != load.Timeout
	}
}

// Each manager runs on both releases, with a static address and with DHCP.
func TestBesideANetworkManager(t *testing.T) {
	t.Parallel()
	for i, o := range []Options{
		{Nodes: 2, Manager: NetworkManager, Suite: Debian12},
		{Nodes: 3, Manager: NetworkManager, Suite: Debian12, DHCP: true},
		{Nodes: 3, Manager: NetworkManager, Suite: Debian13},
		{Nodes: 2, Manager: NetworkManager, Suite: Debian13, DHCP: true},
		{Nodes: 3, Manager: Networkd, Suite: Debian12},
		{Nodes: 2, Manager: Networkd, Suite: Debian13, DHCP: true},
		{Nodes: 2, Manager: Ifupdown, Suite: Debian12, DHCP: true},
		{Nodes: 3, Manager: Ifupdown, Suite: Debian13},
		{Nodes: 2, Manager: Dhcpcd, Suite: Debian13, DHCP: true},
	} {
		t.Run(fmt.Sprintf("%s %s %s", o.Manager, map[bool]string{false: "static", true: "DHCP"}[o.DHCP], o.Suite), func(t *testing.T) {
			t.Parallel()
			l := Start(t, o)
			l.Form(Kinds()[i%2])
			recovers := func() {
				l.Each(func(m *Machine) { l.Eventually("its own address and route", m.Online) })
				l.AwaitServed()
			}
			l.Step("the switch is off for 10 s", func(*testing.T) {
				l.SwitchOff()
				l.Lasts(10 * time.Second)
				l.SwitchOn()
				recovers()
			})
			l.Step("the manager applies its settings again", func(t *testing.T) {
				for _, r := range managerReloads(o.Manager) {
					l.restore()
					clients := l.Load(Traffic{Open: true})
					l.RunAll(r.command)
					l.Lasts(time.Second) // some commands return before the manager acts
					back := time.Now()
					l.restore()
					recovers()
					seen := clients.Stop()
					if !r.drops && len(seen.Failed)+len(seen.Broken) > 0 || slices.ContainsFunc(seen.Failed, notServed(back)) {
						t.Errorf("%s: %v", r.command, seen)
					}
				}
				l.RunAll("! grep -rsF " + VIP + " /etc/NetworkManager /run/NetworkManager/system-connections /etc/network /etc/systemd/network")
			})
		})
	}
}

// A firewall that has the two ports open changes nothing.
func TestBehindAFirewall(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name, enable, reload string
		suite                Suite
	}{
		{name: "ufw", enable: "ufw allow 7440/tcp && ufw allow 80/tcp && ufw --force enable && systemctl enable ufw", reload: "ufw reload", suite: Debian12},
		{name: "firewalld", enable: "firewall-offline-cmd --add-port=7440/tcp --add-port=80/tcp && systemctl enable --now firewalld",
			reload: "firewall-cmd --reload", suite: Debian13},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			l := Start(t, Options{Nodes: 2, Suite: c.suite})
			l.RunAll(c.enable)
			l.Form(Joined)
			p := nodePair{Lab: l}
			p.step("check passes", func(_ *testing.T, voter, _ *Machine) {
				l.AwaitServed()
				voter.Run("earshot check")
			})
			p.step("it reloads on one node at a time", func(*testing.T, *Machine, *Machine) {
				for _, m := range l.Nodes {
					m.Run(c.reload)
					l.restore()
					l.AwaitServed()
				}
			})
			p.step("the voter crashes and boots", func(t *testing.T, voter, other *Machine) {
				p.failsOver(t, voter.CutPower, other)
				l.restore()
				voter.Run("systemctl is-active " + c.name)
				l.AwaitServed()
			})
		})
	}
}
