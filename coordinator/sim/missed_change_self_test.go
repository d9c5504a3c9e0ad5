package sim

import (
	"maps"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/raftstore/cluster"
)

// stateOfTwo has n1 and n2, and the services of the setting.
func stateOfTwo(sim *simCluster) *cluster.State {
	st := cluster.NewState()
	st.Index = 1
	for _, name := range []string{"n1", "n2"} {
		st.Nodes[name] = cluster.Node{Name: name, ServerID: name}
	}
	for _, d := range services(sim) {
		st.Services[d.Name] = cluster.Service{Definition: d}
	}
	return st
}

// stateAfter is the state that follows a change.
func stateAfter(st *cluster.State, change func(*cluster.State)) *cluster.State {
	next := &cluster.State{Index: st.Index + 1, Nodes: maps.Clone(st.Nodes), Services: maps.Clone(st.Services)}
	change(next)
	return next
}

func fenceOf(name string) func(*cluster.State) {
	return func(st *cluster.State) {
		v := st.Services[name]
		v.QuorumLoss = cluster.QuorumLossFence
		st.Services[name] = v
	}
}

// No agent runs here. The test itself commits a change, and opens a bucket on two kernels. n2 claims.
func TestAMissedChangeExcusesOnlyAClaimUntilItsNextProbe(t *testing.T) {
	const lease = 300 * time.Millisecond
	join := func(st *cluster.State) { st.Nodes["n3"] = cluster.Node{Name: "n3", ServerID: "n3"} }
	forget := func(st *cluster.State) { delete(st.Nodes, "n2") }
	out := func(st *cluster.State) { st.Nodes["n2"] = cluster.Node{Name: "n2", ServerID: "n2", Out: true} }
	for name, c := range map[string]struct {
		change                func(*cluster.State)
		db, fencedDB          bool // the bucket is that of db, not of web
		known, apart, noClaim bool
		overlap               time.Duration
		want                  string
	}{
		"join":                   {change: join, overlap: 200 * time.Millisecond},
		"forget":                 {change: forget},
		"fence":                  {change: fenceOf("web")},
		"fence of db":            {change: fenceOf("db"), db: true},
		"fence, apart":           {change: fenceOf("web"), apart: true, overlap: 10 * lease},
		"another command":        {change: out, want: "I1"},
		"another service":        {change: fenceOf("dns"), want: "I1"},
		"join, db had fence":     {change: join, db: true, fencedDB: true, want: "I1"},
		"join, after the probe":  {change: join, overlap: 250 * time.Millisecond, want: "I1"},
		"join, no claim":         {change: join, noClaim: true, want: "I1"},
		"join is known":          {change: join, known: true, want: "I1"},
		"fence is known, apart":  {change: fenceOf("web"), known: true, apart: true, want: "I1"},
		"fence, apart, no claim": {change: fenceOf("web"), apart: true, noClaim: true, want: "I1"},
	} {
		s := setting{nodes: 2, lease: lease, one: true, fencedDB: c.fencedDB, quorumLoss: cluster.QuorumLossSurvive}
		o := bubble(t, s, func(sim *simCluster) {
			claimant := &process{node: sim.all()[1]}
			old := stateOfTwo(sim)
			committed := stateAfter(old, c.change)
			sim.views.noteRead(claimant, old)
			sim.views.commit(committed)
			if c.known {
				sim.views.noteRead(claimant, committed)
			}
			if c.apart {
				sim.lan.change(func(lan *clientLAN) { lan.cut[0][1]++ })
			}
			bucket := uint64(1)
			if c.db {
				bucket = dbBucket
			}
			time.Sleep(lease)
			for range 1 + c.overlap/sim.timing.Renew {
				for i := range 2 {
					sim.checker.update(i, func(o *opening) {
						o.mask, o.until = bucket, time.Now().Add(lease)
						o.claims = i == 1 && !c.noClaim
					})
				}
				time.Sleep(sim.timing.Renew)
			}
			if c.want == "" && !c.apart {
				assert.Equal(t, c.overlap+sim.timing.Renew, sim.views.longestOverlap(), name)
			}
		})
		assertViolation(t, name, o, c.want)
		assert.Zero(t, o.coverage.Excuses[splitBuckets], name)
		if c.want == "" {
			assert.Positive(t, o.coverage.Excuses[missedChange], name)
		}
	}
}

// No agent runs here. db gets fence. Later n1 serves it, then n2, and then n1 again with its old connections.
func TestOldConnectionsAreExcusedOnlyAfterAClaimByAnOldState(t *testing.T) {
	for name, c := range map[string]struct {
		known, noClaim bool
		want           string
	}{
		"n2 has missed that": {},
		"n2 knows it":        {known: true, want: "I8"},
		"n2 does not claim":  {noClaim: true, want: "I8"},
	} {
		s := setting{nodes: 2, lease: time.Second, one: true, quorumLoss: cluster.QuorumLossSurvive}
		o := bubble(t, s, func(sim *simCluster) {
			claimant, old := &process{node: sim.all()[1]}, stateOfTwo(sim)
			committed := stateAfter(old, fenceOf("db"))
			sim.views.commit(old)
			sim.views.noteRead(claimant, old)
			sim.views.commit(committed)
			if c.known {
				sim.views.noteRead(claimant, committed)
			}
			for _, i := range []int{0, 1, 0} {
				time.Sleep(s.lease)
				sim.checker.update(i, func(o *opening) {
					o.mask, o.until = dbBucket, time.Now().Add(s.lease)
					o.claims = i == 1 && !c.noClaim
				})
			}
		})
		assertViolation(t, name, o, c.want)
	}
}

func TestTheCheckerFollowsTheCommittedQuorumLoss(t *testing.T) {
	s := setting{
		nodes: 2, lease: 300 * time.Millisecond, joined: true, one: true, fencedDB: true,
		quorumLoss: cluster.QuorumLossSurvive, lastNode: true,
	}
	o := bubble(t, s, func(sim *simCluster) {
		sim.startCluster()
		assert.True(t, sim.setFence())
		assert.Zero(t, sim.survivingBuckets()&everything)
		assert.True(t, sim.restoreQuorumLoss())
		assert.Equal(t, uint64(everything), sim.survivingBuckets()&(everything|dbBucket))
	})
	o.report(t)
}
