package frames

import (
	"bytes"
	"cmp"
	"net"
	"net/netip"
	"slices"
	"time"

	"earshot/nft/spec"
)

const (
	// confirmAfter is the time after which another host must be heard again. A node whose rules were flushed replies
	// with its own MAC, but only until it has repaired them.
	confirmAfter = time.Second
	// doubtFor is how long an unconfirmed host is remembered.
	doubtFor = 5 * confirmAfter
	// forgetRounds is for how many rounds of probes a confirmed host is remembered.
	forgetRounds = 3
	// maxHosts limits memory when a host forges many MACs.
	maxHosts = 16
)

// A watchKey is where a virtual IP is watched.
type watchKey struct {
	addr        netip.Addr
	ifname, mac string // the interface and the cluster MAC
}

func watchKeyOf(a spec.Address) watchKey { return watchKey{a.Addr, a.Interface, a.MAC.String()} }

// An observation is another host that claimed a watched address. It is an address conflict when the host was heard
// twice, with confirmAfter in between.
type observation struct {
	mac         net.HardwareAddr
	first, last time.Time
}

func (o observation) confirmed() bool { return o.last.Sub(o.first) >= confirmAfter }

// observations has an observation for each MAC, because two hosts with the address would hide each other.
type observations map[watchKey][]observation

// note records that a host claimed the address. It reports whether that confirms a conflict.
func (all observations) note(at watchKey, mac net.HardwareAddr, now time.Time) bool {
	i := slices.IndexFunc(all[at], func(o observation) bool { return bytes.Equal(o.mac, mac) })
	if i < 0 {
		if len(all[at]) < maxHosts {
			all[at] = append(all[at], observation{bytes.Clone(mac), now, now})
		}
		return false
	}
	o := &all[at][i]
	before := o.confirmed()
	o.last = now
	return o.confirmed() && !before
}

// unconfirmed reports whether a host was heard and must be heard again.
func (all observations) unconfirmed(at watchKey) bool {
	return slices.ContainsFunc(all[at], func(o observation) bool { return !o.confirmed() })
}

// conflicts lists the confirmed hosts by address and MAC.
func (all observations) conflicts() []spec.Conflict {
	var found []spec.Conflict
	for at, hosts := range all {
		for _, o := range hosts {
			if o.confirmed() {
				found = append(found, spec.Conflict{Address: at.addr, Interface: at.ifname, MAC: o.mac})
			}
		}
	}
	slices.SortFunc(found, func(a, b spec.Conflict) int { return cmp.Or(a.Address.Compare(b.Address), bytes.Compare(a.MAC, b.MAC)) })
	return found
}

// forget removes hosts that were not heard for long, or whose address is not watched any more. round is the time
// between two probes for an address. It returns the hosts that were conflicts.
func (all observations) forget(watched map[watchKey]bool, now time.Time, round time.Duration) []spec.Conflict {
	gone := observations{}
	for at, hosts := range all {
		all[at] = slices.DeleteFunc(hosts, func(o observation) bool {
			keep := doubtFor
			if o.confirmed() {
				keep = forgetRounds * round
			}
			if watched[at] && now.Sub(o.last) < keep {
				return false
			}
			gone[at] = append(gone[at], o)
			return true
		})
		if len(all[at]) == 0 {
			delete(all, at)
		}
	}
	return gone.conflicts()
}
