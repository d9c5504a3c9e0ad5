package rules

import (
	"fmt"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"earshot/nft/spec"
)

// A service may have its own timeout for UDP flows. The kernel has an object for each length. An object cannot be
// changed, so its name has the length.

const udpTimeoutName = "udp_%ds"

func secondsOf(s spec.Service) int { return int((s.UDPTimeout + time.Second - 1) / time.Second) }

// udpTimeouts lists the lengths that the rules use, in seconds.
func udpTimeouts(all []spec.Address, env environment) (seconds []int) {
	if shortensOwnFlows(all, env) {
		seconds = []int{querySeconds}
	}
	for _, a := range all {
		for _, s := range a.Services {
			if len(setUDPTimeout(s, env)) > 0 {
				seconds = append(seconds, secondsOf(s))
			}
		}
	}
	slices.Sort(seconds)
	return slices.Compact(seconds)
}

// setUDPTimeout gives a new UDP flow of a service its timeout, if it has one. It does nothing to other protocols.
func setUDPTimeout(s spec.Service, env environment) []clause {
	if s.UDPTimeout == 0 || env.timeouts == nil {
		return nil
	}
	return []clause{setUDPSeconds(secondsOf(s))}
}

func setUDPSeconds(seconds int) clause { return setTimeout(fmt.Sprintf(udpTimeoutName, seconds)) }

func udpTimeoutObject(in *nftables.Table, seconds int) *nftables.NamedObj {
	policy := timeouts{expr.CtStateUDPUNREPLIED: uint32(seconds), expr.CtStateUDPREPLIED: uint32(seconds)}
	return &nftables.NamedObj{
		Table: in, Name: fmt.Sprintf(udpTimeoutName, seconds), Type: nftables.ObjTypeCtTimeout,
		Obj: &expr.CtTimeout{L3Proto: unix.NFPROTO_IPV4, L4Proto: unix.IPPROTO_UDP, Policy: policy},
	}
}

func addUDPTimeouts(c *nftables.Conn, in *nftables.Table, all []int) {
	timeoutsCodec.Lock()
	defer timeoutsCodec.Unlock()
	for _, seconds := range all {
		c.AddObj(udpTimeoutObject(in, seconds))
	}
}

// readUDPTimeouts lists the lengths that a table has. After an error it has none, and they are written again.
func readUDPTimeouts(c *nftables.Conn, t *nftables.Table) (all []int) {
	if t.Family != inet {
		return nil
	}
	timeoutsCodec.Lock()
	defer timeoutsCodec.Unlock()
	objects, _ := c.GetNamedObjects(t)
	for _, o := range objects {
		var seconds int
		if named, ok := o.(*nftables.NamedObj); ok && named.Type == nftables.ObjTypeCtTimeout {
			if _, err := fmt.Sscanf(named.Name, udpTimeoutName, &seconds); err == nil {
				all = append(all, seconds)
			}
		}
	}
	slices.Sort(all)
	return all
}
