package leader

import (
	"time"

	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// lag is how far a node is behind the map, and decides rule P5: a node is refused when it has lagged for a
// lease during which a refusal would have helped. It has no clock and no lock.
type lag struct {
	applied, due  uint64         // the map that the node has, and the one that it must have next
	had, dueState *cluster.State // the newest state that it is known to have applied, and that of due
	since         time.Time      // a refusal would have helped since then
	awaited       bool           // its disk keeps it behind, and clients wait for it
	tooSlow       bool           // it was refused, and has not shown since that it is faster

	// The node's own words.
	writing  int
	disk     time.Duration
	slowMaps bool
}

// lagContext are what a lag is judged by.
type lagContext struct {
	lease       time.Duration
	commits     commitTimes
	peerHasMap  func() bool // another node that serves has the map that is due
	clientsWait func() bool // for this node's next map
}

// observe takes in a renewal, which is the node's newest unless it was overtaken. st is the newest state here.
func (g *lag) observe(now time.Time, r protocol.Renewal, newest bool, st *cluster.State) {
	if r.Applied > g.applied {
		// It could not begin with the map that is due while it wrote this one.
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

// refuses reports whether the node is to get no lease. That costs its clients their connections, so the
// time counts only while it would help.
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
