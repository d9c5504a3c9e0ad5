package machines

import (
	"fmt"
	"strings"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
)

// Manager is a program that configures a machine's network. Its value is its unit.
type Manager string

const (
	Networkd       Manager = "systemd-networkd"
	NetworkManager Manager = "NetworkManager" // the profile is "lan"
	Ifupdown       Manager = "networking"     // with dhclient
	Dhcpcd         Manager = "dhcpcd"
)

func (m *Machine) configureNetwork() {
	m.t().Helper()
	either := func(static, dhcp string) string {
		if m.lab.DHCP {
			return dhcp
		}
		return fmt.Sprintf(static, m.Addr+"/24", Gateway)
	}
	switch m.lab.Manager {
	case Networkd:
		// Each boot would wait 12 s for a router advertisement.
		m.Write("/etc/systemd/network/lan.network", "[Match]\nName="+Device+"\n[Network]\nIPv6AcceptRA=no\n"+
			either("Address=%s\nGateway=%s\n", "DHCP=ipv4\n"))
	case NetworkManager:
		m.write("/etc/NetworkManager/system-connections/lan.nmconnection", "[connection]\nid=lan\ntype=ethernet\ninterface-name="+Device+
			"\n[ipv6]\nmethod=link-local\n[ipv4]\n"+either("method=manual\naddress1=%s,%s\n", "method=auto\n"), 0o600)
	case Ifupdown:
		m.Write("/etc/network/interfaces", "auto lo "+Device+"\niface lo inet loopback\niface "+Device+" inet "+
			either("static\n address %s\n gateway %s\n", "dhcp\n"))
	case Dhcpcd:
		m.Append("/etc/dhcpcd.conf", "\nnodev\ninterface "+Device+"\n"+either("static ip_address=%s\nstatic routers=%s\n", ""))
		m.Write("/etc/wpa_supplicant/empty", "") // its unit needs the directory
	}
	_, err := m.onDisk("systemctl", "enable", "--root=/", string(m.lab.Manager))
	m.must(err)
}

// Online returns an error unless the machine has its own address and its default route.
func (m *Machine) Online() error {
	out, err := m.Try("ip -4 -brief address show " + Device + " && ip -4 route")
	if err == nil && (!strings.Contains(out, " "+m.Addr+"/24") || !strings.Contains(out, "default via "+Gateway+" ")) {
		err = fmt.Errorf("%s lacks its address or its route:\n%s", m.Name, out)
	}
	return err
}

// serveDHCP has the gateway give each machine its address, for two minutes at a time.
func (l *Lab) serveDHCP() {
	l.t.Helper()
	args := []string{
		"--root", l.Nodes[0].root, "/usr/sbin/dnsmasq", "--no-daemon", "--port=0", "--conf-file=/dev/null", "--leasefile-ro", "--no-ping",
		"--dhcp-authoritative", "--interface=" + Device, "--dhcp-range=192.168.56.0,static,2m", "--dhcp-option=option:router," + Gateway,
	}
	for _, m := range l.Nodes {
		args = append(args, "--dhcp-host="+m.Port.MAC.String()+","+m.Addr)
	}
	_, err := l.Wire.Clients[0].Start(lab.Command{Path: "unshare", Args: args})
	require.NoError(l.t, err)
}

// Unplug takes the carrier away from the machine.
func (m *Machine) Unplug() {
	m.t().Helper()
	m.lab.Logf("%s: link down", m.Name)
	m.must(m.Port.Unplug())
}

// Replug undoes Unplug.
func (m *Machine) Replug() {
	m.t().Helper()
	m.lab.Logf("%s: link up", m.Name)
	m.must(m.Port.Replug())
}

// SwitchOff takes the carrier away from all machines, which must be on.
func (l *Lab) SwitchOff() {
	l.t.Helper()
	l.Each((*Machine).Unplug)
}

// SwitchOn undoes SwitchOff.
func (l *Lab) SwitchOn() {
	l.t.Helper()
	l.Each((*Machine).Replug)
}
