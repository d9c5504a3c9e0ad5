package leader

import (
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// lag tracks how far a node is behind the map. A node is refused its lease when it has lagged for a whole lease during
// which a refusal would have helped clients (P5). lag has no clock and no lock.
type lag struct {
	applied, due  uint64         // the index of the node's map, and of the map that it must have next
	had, dueState *cluster.State // the newest state that it has applied, and the state at index due
	since         time.Time      // a refusal would have helped since then
	awaited       bool           // its disk keeps it behind, and clients wait for it
	tooSlow       bool           // it was refused, and has not shown since that it is faster

	// What the node has reported: see [protocol.Renewal].
	writing  int
	disk     time.Duration
	slowMaps bool
}

// lagContext is what a lag is judged by, beside the node's own reports.
type lagContext struct {
	lease       time.Duration
	commits     commitTimes
	peerHasMap  func() bool // another node that serves has the map that is due
	clientsWait func() bool // until the lagging node has its next map
}

// observe records a renewal. newest is false if a later renewal has overtaken it. st is the leader's state.
func (g *lag) observe(now time.Time, r protocol.Renewal, newest bool, st *cluster.State) {
	if r.Applied > g.applied {
		// The node could not begin with the map that is due while it was writing the previous one.
		g.since = g.since.Add(protocol.WriteTime(g.writing))
		if g.since.After(now) {
			g.since = now
		}
		g.applied = r.Applied
		g.awaited = false
		g.tooSlow = g.tooSlow && r.SlowMaps
	}
	if newest {
		g.tooSlow = g.tooSlow && (r.SlowMaps || !g.slowMaps)
		g.writing = r.Writing
		g.disk = r.Disk
		g.slowMaps = r.SlowMaps
	}
	if g.applied >= g.due {
		g.had = g.dueState
		g.due = st.Index
		g.since = now
		g.dueState = st
	}
	if g.applied >= st.Index {
		g.had = st
	}
}

// refuses reports whether the node is to get no lease. That can cost its clients their connections, so lag counts only
// while a refusal would help.
func (g *lag) refuses(now time.Time, s lagContext) bool {
	behind := g.applied < g.due
	byDisk := g.disk > 0 || s.commits.slow(now, s.lease)
	// Clients that wait do so until the node has another map, even if the state no longer shows why.
	g.awaited = behind && byDisk && (g.awaited || s.clientsWait())
	nobodyWaits := byDisk && !g.awaited
	nobodyIsFaster := g.writing > 0 && !s.peerHasMap()
	if !behind || nobodyWaits || nobodyIsFaster {
		g.since = now
		return false
	}
	limit := s.lease + protocol.WriteTime(g.writing)
	if byDisk { // its death needs commits, so a majority of the disks must have shown to be faster
		return !g.unproven(s.commits) && now.Sub(g.since) > limit+2*s.commits.took()
	}
	refused := now.Sub(g.since) > limit
	g.tooSlow = g.tooSlow || refused
	return refused
}

// unproven reports whether clients wait for the node's disk, and nothing has been committed without it yet.
func (g *lag) unproven(commits commitTimes) bool { return g.awaited && !commits.began.After(g.since) }

// staysSlow reports whether the node would only be refused again.
func (g *lag) staysSlow() bool { return g.tooSlow && g.slowMaps }
