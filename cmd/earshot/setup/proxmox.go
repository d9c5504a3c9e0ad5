package setup

import (
	"net"
	"os"
	"slices"
	"strings"

	"earshot/coordinator/netcheck"
	"earshot/raftstore/cluster"
)

// adviseProxmox names a setting that no test between nodes can show: the hosts see both directions of those.
func (m Machine) adviseProxmox(services []cluster.Definition) {
	concerned := slices.DeleteFunc(slices.Clone(services), func(d cluster.Definition) bool {
		return d.OneActive() || !mayBeProxmox(d.Interface)
	})
	if len(concerned) == 0 {
		return
	}
	harm := "a dead node's connections hang"
	if slices.ContainsFunc(concerned, func(d cluster.Definition) bool { return d.MACMode == cluster.MACModeUnicast }) {
		harm = "only one node's clients are served"
	}
	m.note("if the nodes run on several Proxmox VE hosts with the firewall on, "+harm, netcheck.AllowInvalid)
}

// mayBeProxmox goes by the prefix of the MACs that Proxmox assigns. Its older guests look like any of QEMU.
func mayBeProxmox(ifname string) bool {
	ifi, err := net.InterfaceByName(ifname)
	if err == nil && strings.HasPrefix(ifi.HardwareAddr.String(), "bc:24:11:") {
		return true
	}
	vendor, _ := os.ReadFile("/sys/class/dmi/id/sys_vendor") // not every machine has one
	return strings.TrimSpace(string(vendor)) == "QEMU"
}
