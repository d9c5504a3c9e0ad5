// Package platform has the advice for hypervisors' networks, so that init, join, check and the status give the same.
package platform

import (
	"cmp"
	"fmt"
	"net/netip"

	"earshot/raftstore/cluster"
)

// AllowInvalid lets a Proxmox host pass connections of which it sees only one direction.
const AllowInvalid = "set `nf_conntrack_allow_invalid: 1` under [OPTIONS] in each host's /etc/pve/nodes/HOST/host.fw"

// AllowAddress is the only cure for ports that drop all frames from a virtual IP.
func AllowAddress(vip netip.Addr) string {
	return fmt.Sprintf("allow %s on the nodes' ports (OpenStack: an allowed address pair; Proxmox VE: the IP set ipfilter-net0; libvirt: the filter's parameter IP)", vip)
}

// OneActive is the way out of a network that does not carry equal peers: the whole command, and its price. It keeps
// the service's quorum_loss, which active=one alone would change.
func OneActive(d cluster.Definition) string {
	command := fmt.Sprintf("earshot service set %s active=one role_by=%s", d.Name, cmp.Or(d.RoleBy, cluster.RoleByEarshot))
	price := "one node serves all clients, and this change and each move reset their connections"
	if d.QuorumLoss == cluster.QuorumLossSurvive {
		command += " quorum_loss=" + d.QuorumLoss
		price += "; a partition of two nodes makes both active"
	}
	return fmt.Sprintf("run `sudo %s`. Then %s", command, price)
}
