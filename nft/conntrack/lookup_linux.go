package conntrack

import (
	"time"

	"earshot/nft/conn"
	"earshot/nft/spec"
	"earshot/nft/sysctl"
)

// Has reports for each flow whether this node has it: conntrack must list it. A TCP connection must begin with the
// client, and must not have ended more than VerdictTimeout ago. After a connection has ended, its client may open the
// next one from the same port on another node. But a SYN that waits in another node's queue may be older than the end:
// this node may have accepted it. Flows in other conntrack zones than 0 are not found.
func (t *Table) Has(flows []spec.Flow) ([]bool, error) {
	has := make([]bool, len(flows))
	err := t.lookUp(flows, func(i int, e entry) {
		has[i] = flows[i].Protocol != spec.TCP || e.original.client.Addr() == flows[i].Client.Addr() && !t.lookups.ended.longAgo(e)
	})
	if err != nil {
		return nil, err
	}
	return has, nil
}

// endedTimes is how long conntrack keeps the entry of a TCP connection that has ended, by the entry's state.
type endedTimes map[byte]time.Duration

// readEndedTimes reads the times from the settings of conntrack, or takes their defaults.
func readEndedTimes(ns *conn.Namespace) endedTimes {
	times := endedTimes{stateTimeWait: 120 * time.Second, stateClose: 10 * time.Second}
	_ = ns.Do(func() error {
		for state, name := range map[byte]string{stateTimeWait: "time_wait", stateClose: "close"} {
			if seconds, err := sysctl.Read("net/netfilter/nf_conntrack_tcp_timeout_" + name); err == nil {
				times[state] = time.Duration(seconds) * time.Second
			}
		}
		return nil
	})
	return times
}

// longAgo reports whether a TCP connection ended more than VerdictTimeout ago. No SYN that waits in a queue now can be
// older than that. An entry with at most EndedTime left is taken to have started with EndedTime, which our rules give
// to each connection.
func (t endedTimes) longAgo(e entry) bool {
	total, ended := t[e.state]
	if e.left <= spec.EndedTime {
		total = min(total, spec.EndedTime)
	}
	return ended && total-e.left > spec.VerdictTimeout
}
