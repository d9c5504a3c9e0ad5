package firewall

import (
	"slices"
	"time"

	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness/handshake"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

const (
	// settleTime is how long an obstacle must last. A script may drop everything while it loads its rules.
	settleTime = 1500 * time.Millisecond
	// roleSettleTime replaces settleTime on an active node whose open connections pass. A move would reset them all, so
	// a script gets as much time as the bound of 5 s for a closed port allows.
	roleSettleTime = 3500 * time.Millisecond
	// longestReload replaces settleTime for a firewall that shows its reload. A reload that takes longer has failed.
	longestReload = 30 * time.Second
	// Readings take one part in readShare of one CPU, over readWindow. Container engines change rules all day.
	readShare, readWindow = 50, 5 * time.Minute
	// retryAfter is the shortest pause after a reading has failed.
	retryAfter = time.Minute
)

// readings says what the firewall does, and when to read it again (rule F1). Its methods read no clock.
type readings struct {
	found     []finding
	last      time.Time // when the last reading began
	failed    bool      // the last reading has failed
	notBefore time.Time // no reading begins before this time
}

type finding struct {
	spec.Obstacle
	since   time.Time
	settled bool
	idle    bool // the port was not in use at the last look
	ofRole  bool // its service has one active node
}

// lasted reports that the finding has outlasted a reload.
func (f finding) lasted(now time.Time) bool {
	if f.Loading {
		return now.Sub(f.since) >= longestReload
	}
	if f.ofRole && f.SparesOpen {
		return now.Sub(f.since) >= roleSettleTime
	}
	return now.Sub(f.since) >= settleTime
}

// follow notes whether the port is in use. The time of a finding begins with that use, because whatever starts a server may
// open its port next.
func (f *finding) follow(now time.Time, used bool) {
	if used && f.idle {
		f.since, f.settled = now, false
	}
	f.idle = !used
}

// disprovedBy reports that clients pass all the same: rules that the reader cannot see admit them.
func (f finding) disprovedBy(came, served time.Time) bool {
	return served.Sub(f.since) > handshake.SampleDelay && came.Sub(served) < 2*handshake.SampleDelay
}

func (r *readings) known() bool { return !r.last.IsZero() && !r.failed }

func (r *readings) unsettled() bool {
	return slices.ContainsFunc(r.found, func(f finding) bool { return !f.settled })
}

func (r *readings) due(now time.Time, changed bool) bool {
	confirm := slices.ContainsFunc(r.found, func(f finding) bool { return !f.settled && f.lasted(now) })
	return (changed || confirm || r.failed) && !now.Before(r.notBefore)
}

// note records a reading. The first reading counts at once: a node that boots must not get clients that it would drop.
func (r *readings) note(began time.Time, cpu time.Duration, all []spec.Obstacle, failed bool) {
	before := r.found
	r.found = nil
	for _, o := range all {
		f := finding{Obstacle: o, since: began, settled: r.last.IsZero() && !o.Loading}
		i := slices.IndexFunc(before, func(was finding) bool {
			return was.FirewallPort == o.FirewallPort && was.Kind == o.Kind && was.Loading == o.Loading
		})
		if i >= 0 {
			f.since, f.idle, f.ofRole = before[i].since, before[i].idle, before[i].ofRole
			f.settled = before[i].settled || f.lasted(began)
		}
		r.found = append(r.found, f)
	}
	r.last, r.failed = began, failed
	r.notBefore = protocol.Latest(r.notBefore, began.Add(-readWindow)).Add(readShare * cpu)
	if failed {
		r.notBefore = protocol.Latest(r.notBefore, began.Add(retryAfter))
	}
}

// queryOf has the ports that a node may have to serve.
func queryOf(st *cluster.State, node string, addresses []spec.Address) (q spec.FirewallQuery) {
	for _, a := range addresses {
		for _, s := range a.Services {
			v := st.Services[s.Name]
			if v.Allows(node) {
				q.Add(s.Name, a.Addr, a.Interface, v.Ports)
			}
		}
	}
	for _, name := range st.NodeNames() {
		own := st.Nodes[name].Address()
		if own.IsValid() {
			q.Nodes = append(q.Nodes, own.WithZone(""))
		}
	}
	return q
}

func sameQuery(a, b spec.FirewallQuery) bool {
	return slices.Equal(a.Ports, b.Ports) && slices.Equal(a.Nodes, b.Nodes)
}
