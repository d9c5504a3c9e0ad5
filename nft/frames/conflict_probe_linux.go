package frames

import (
	"errors"
	"fmt"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

// ProbeConflict asks whether another host has a virtual IP. Nodes of the cluster reply with the cluster MAC, or not at
// all for a unicast address. So they do not count as a conflict.
func ProbeConflict(ns *conn.Namespace, a spec.Address) spec.Finding {
	f := spec.Finding{Service: a.Services[0].Name, Severity: spec.OK, What: fmt.Sprintf("no other host has %s", a.Addr)}
	other, sure, err := findHolder(ns, a)
	switch {
	case errors.Is(err, errMayBeProxy):
		f.Severity, f.What, f.Err = spec.Warn, fmt.Sprintf("the gateway answers for %s", a.Addr), err
		f.Fix = "look at the gateway's addresses: if it has this one, remove it there or choose another"
	case err != nil:
		f.Severity, f.What, f.Err = spec.Warn, fmt.Sprintf("cannot ask whether another host has %s", a.Addr), err
	case other != nil:
		f.Severity, f.What = spec.Fail, fmt.Sprintf("the host with MAC %s has %s", other, a.Addr)
		f.Fix = "take the address from that host, or choose another"
		f.Err = spec.ErrAddressInUse
		if !sure { // a switch may reply for a peer, and that must not keep this node from starting
			f.Severity = spec.Warn
		}
	}
	return f
}
