package netcheck

import (
	"fmt"
	"net/netip"
)

// This file has the advice for hypervisors' networks, so that init, join, check and the status give the same.

// AllowInvalid lets a Proxmox host pass connections of which it sees only one direction.
const AllowInvalid = "set `nf_conntrack_allow_invalid: 1` under [OPTIONS] in each host's /etc/pve/nodes/HOST/host.fw"

// AllowAddress is the only cure for ports that drop all frames from a virtual IP.
func AllowAddress(vip netip.Addr) string {
	return fmt.Sprintf("allow %s on the nodes' ports (OpenStack: an allowed address pair; Proxmox VE: the IP set ipfilter-net0; libvirt: the filter's parameter IP)", vip)
}
