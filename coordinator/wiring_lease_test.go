package coordinator

import (
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore"
	"earshot/raftstore/cluster"
)

func webWith(quorumLoss string) []cluster.Definition {
	return []cluster.Definition{service("web", quorumLoss)}
}

func TestWiredHeartbeatsAloneRenewAllLeases(t *testing.T) {
	for names, shares := range map[string]string{"abc": "a2 b2 c2", "abw": "a3 b3", "ab": "a3 b3"} {
		onLAN(t, names, webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
			l.start()
			for _, m := range l.machines {
				take(m, &m.calls)
				take(m, &m.renewals)
			}
			l.keepsShares(3*lanLease, "web", shares)
			for _, m := range l.machines {
				m.assertView("answers")
				if calls := take(m, &m.calls); slices.Contains(calls, protocol.PathRenew) || slices.Contains(calls, protocol.PathProbe) {
					t.Errorf("%s of %s has called %q", m.name, names, calls)
				}
				if n := m.facts(); n.OfTwo() || n.Owed() != nil || len(n.Report().Warnings) > 0 {
					t.Errorf("%s of %s: one of two: %v, warnings: %v", m.name, names, n.OfTwo(), n.Report().Warnings)
				}
			}
			if last := l.machines[len(names)-1]; last.served() != l.state() || last.facts().hasClaimed("id-a") || last.facts().reclaims() {
				t.Errorf("%s of %s goes by a claim", last.name, names)
			}
			b := l.node("b")
			if asked := len(take(b, &b.renewals)); asked != int(3*lanLease/l.timing.Renew) {
				t.Errorf("b of %s has asked %d times in three leases", names, asked)
			}
		})
	}
}

// The leader knows a node by nothing else.
func TestWiredRenewalTellsOfItsNode(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
		b, weight, prefer := l.node("b"), 3, map[string]string{"web": "0-2"}
		b.configure = func(c *Config) { c.Weight, c.Prefer = func() (int, error) { return weight, nil }, prefer }
		b.kernel.XDPWorks = true
		l.start()
		b.setVerdict("web", ill)
		l.awaitShares("web", "a6")
		time.Sleep(lanLease)
		b.suffer(lanFaults{diskHangs: time.Minute})
		take(b, &b.renewals)
		l.await("two requests", func() bool { return len(read(b, &b.renewals)) > 1 })
		all, st, own := take(b, &b.renewals), l.state(), b.facts().Report().Warnings
		want := protocol.Renewal{
			Node: "b", ServerID: "id-b", Listen: "b:7440", Version: "v-b", Lease: lanLease, Process: read(b, &b.process), Number: all[0].Number + 1,
			Progress: all[0].Progress, Knows: st.Index, KnownRestarts: []int64{0}, Confirms: b.agent.store.Term(), GoesOn: true,
			NotReady: map[string]string{"web": ill.Reason}, FallbackReady: map[string]bool{"web": false},
			Problems: warning.Texts(own), Tags: warning.Tags(own), Queue: 0.25, Disk: time.Minute, Foreign: protocol.ForeignFrames{XDP: true},
			Settings: &protocol.NodeSettings{Weight: &weight, Prefer: prefer},
		}
		if !reflect.DeepEqual(all[1], want) || len(own) != 2 || want.Applied != st.Index {
			t.Errorf("got\n%+v, want\n%+v", all[1], want)
		}
	})
}

// An election leaves little of the leases, and a new weight or preference is to count soon.
func TestWiredElectionAndReloadRenewAtOnce(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
		b, file := l.node("b"), &fakeConfigFile{}
		b.configure = func(c *Config) { c.File = file }
		l.start()
		elected := cluster.Leadership{Term: 99, Addr: "b:7440", Self: true}
		reload := func() {
			_, err := b.agent.Reload()
			require.NoError(t, err)
		}
		for i, step := range []struct {
			do   func()
			asks bool
		}{
			{do: func() { b.facts().FollowLeader(elected, false, 2) }, asks: false},
			{do: func() { b.facts().FollowLeader(elected, true, 2) }, asks: true},
			{do: reload, asks: false},
			{do: func() { file.next.Prefer = map[string]string{"web": "0"}; reload() }, asks: true},
		} {
			take(b, &b.calls)
			synctest.Wait()
			step.do()
			time.Sleep(lanPoll)
			if calls := take(b, &b.calls); slices.Contains(calls, protocol.PathRenew) != step.asks {
				t.Errorf("step %d: b calls %q", i, calls)
			}
		}
	})
}

func TestWiredFollowerConfirmsOnlyTheNewestLeaderP2(t *testing.T) {
	onLAN(t, "abc", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
		l.start()
		b := l.node("b")
		b.suffer(lanFaults{noTCP: true})
		term := read(b, &b.term)
		for _, row := range []struct {
			message        string
			term, confirms uint64
			asks           bool
		}{{message: "{}", term: term, confirms: term, asks: true}, {message: "{}", term: term - 1, asks: true}, {message: "{no", term: term}} {
			time.Sleep(l.timing.Renew)
			assert.Equal(t, row.term == term, b.agent.Confirm(row.term, "id-a"), "%+v: confirmed", row)
			var r protocol.Renewal
			asks := json.Unmarshal(b.agent.Answer(row.term, "id-a", []byte(row.message)), &r) == nil
			assert.Equal(t, row.asks, asks, "%+v", row)
			assert.Equal(t, row.confirms, r.Confirms, "%+v", row)
			assert.Nil(t, b.agent.Answer(row.term, "id-a", []byte(row.message)), "%+v: asks again at once", row)
		}
		for i, name := range slices.Repeat([]string{"c", "a"}, 8) {
			next := term + uint64(i) + 1
			b.agent.Confirm(next, "id-"+name)
			assert.Equal(t, name, b.facts().voter.FormerLeader(next+1), "it remembers the leader that it has confirmed")
		}
	})
}

func TestWiredLateAnswerConfirmsNoLaterRequestP2(t *testing.T) {
	onLAN(t, "abc", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
		l.start()
		a, term := l.node("a").agent, l.node("a").agent.store.Term()
		before := time.Now()
		time.Sleep(time.Millisecond)
		a.MessageTo("id-b", term)
		b := l.node("b")
		r := b.facts().Renewal()
		r.Process = read(b, &b.process)
		request, _ := json.Marshal(r)
		a.Confirmed(term, "id-b", before, request)
		a.Confirmed(term, "id-c", before, nil)
		if told := string(a.MessageTo("id-b", term)); told != "{}" {
			t.Errorf("b is told %s", told)
		}
		a.Confirmed(term, "id-c", time.Now(), nil)
		var g protocol.HeartbeatGrant
		if err := json.Unmarshal(a.MessageTo("id-b", term), &g); err != nil || g.Number != r.Number {
			t.Errorf("the grant for request %d is %+v (%v)", r.Number, g, err)
		}
	})
}

// A confirmation from before the lease's start could be older than another leader's election.
func TestWiredFollowerConfirmsAfterItsLeaseHasBegunP2(t *testing.T) {
	for _, laterTerms := range []uint64{0, 1} {
		onLAN(t, "abc", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
			l.start()
			b := l.node("b")
			term := b.agent.store.Term()
			b.suffer(lanFaults{noTCP: true})
			time.Sleep(l.timing.Renew) // so the next request is due
			synctest.Wait()
			l.locked(func() { b.agent.store.meanwhile = func() { b.term += laterTerms } })
			var r protocol.Renewal
			err := json.Unmarshal(b.agent.Answer(term, "id-a", []byte("{}")), &r)
			if confirms := r.Confirms == term; err != nil || confirms != (laterTerms == 0) {
				t.Errorf("%d later terms: the request confirms term %d of %d (%v)", laterTerms, r.Confirms, term, err)
			}
		})
	}
}

// A leader may yet replace an entry that is not committed.
func TestWiredLeaseAndChecksGoByCommittedEntriesP3(t *testing.T) {
	onLAN(t, "ab", webWith(cluster.QuorumLossSurvive), func(t *testing.T, l *lanCluster) {
		l.start()
		b := l.node("b")
		synctest.Wait()
		committed := b.suppose(changeNode("b", func(n *cluster.Node) { n.Changed, n.RestartLease = 77, time.Second }))
		n := b.facts()
		if n.Changed() != 77 || !n.Restarting() {
			t.Errorf("b has changed at %d, and restarts: %v", n.Changed(), n.Restarting())
		}
		if n.view.State() != committed {
			t.Error("the checks go by the log's state of the same index")
		}
	})
}

// The wait for a dead leader counts from its last heartbeat, unless the voters have changed since.
func TestWiredNextLeaderWaitsOneLeaseP6(t *testing.T) {
	onLAN(t, "abcd", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
		c, d := l.node("c"), l.node("d")
		d.voter = false
		l.start()
		l.locked(func() { c.voter, d.voter = false, true })
		time.Sleep(2 * lanBeat)
		l.node("a").powerOff()
		l.throughout(lanLease-lanBeat, "a lives", func() bool { return !l.state().Nodes["a"].Failed })
		l.within(2*lanBeat, "a is dead", func() bool { return l.state().Nodes["a"].Failed })
	})
}

func TestWiredNamesakeIsAdmittedOnlyForADeadNodeP7(t *testing.T) {
	for _, outcome := range []error{errors.New("refused"), cluster.ErrOutcomeUnknown} {
		onLAN(t, "ab", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
			l.start()
			a, b := l.node("a").agent, l.node("b")
			admit := func(name, id string) (func(error), error) {
				return a.Admit(t.Context(), cluster.Join{Name: name, ServerID: id, Term: a.store.Term()})
			}
			for _, row := range []struct {
				name, id string
				want     error
			}{{name: "b", id: "id-b"}, {name: "d", id: "id-d"}, {name: "b", id: "new", want: raftstore.ErrNameTaken}} {
				_, err := admit(row.name, row.id)
				assert.ErrorIs(t, err, row.want, "%+v", row)
			}
			_, err := a.Admit(t.Context(), cluster.Join{Name: "d", ServerID: "id-d"})
			assert.NoError(t, err, "a new name needs no term")
			b.suffer(lanFaults{noTCP: true})
			l.awaitShares("web", "a6")
			settled, err := admit("b", "new")
			require.NoError(t, err)
			b.suffer(lanFaults{})
			l.throughout(2*lanLease, "b has no lease", func() bool { return !b.kernel.leased() })
			settled(outcome)
			time.Sleep(2 * lanLease)
			if b.kernel.leased() == errors.Is(outcome, cluster.ErrOutcomeUnknown) {
				t.Errorf("the join ends with %v, and b has a lease: %v", outcome, b.kernel.leased())
			}
		})
	}
}

func TestWiredStoreReachesLeaderAndKernel(t *testing.T) {
	onLAN(t, "abc", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
		l.start()
		a, b := l.node("a"), l.node("b")
		term, voters := a.agent.store.Term(), a.agent.store.Servers()
		b.suffer(lanFaults{noTCP: true})
		assert.NoError(t, a.agent.ConfirmedBy(term, voters), "a and c are a majority")
		assert.Error(t, a.agent.ConfirmedBy(term, voters[:2]), "a is a majority of a and b")
		b.suffer(lanFaults{})
		time.Sleep(2 * lanLease)
		before := b.kernel.announcements()
		b.agent.AnnounceAgain()
		l.within(lanPoll, "b announces", func() bool { return b.kernel.announcements() > before })

		lost := &cluster.State{Services: map[string]cluster.Service{"db": {Barred: []string{"b"}}, "other": {Barred: []string{"a"}}}}
		assert.Equal(t, `{"db":{"barred":true}}`, string(b.agent.GiveUp(lost)), "the roles that b keeps")
		l.throughout(2*lanLease, "b has given its lease up", func() bool { return !b.kernel.leased() })
	})
}

// A node that was off has no lease until its kernel has the map of its return, and then announces itself.
func TestWiredNodeReturnsP3(t *testing.T) {
	onLAN(t, "abc", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
		l.start()
		b := l.node("b")
		b.kill()
		l.awaitShares("web", "a3 c3")
		before := b.kernel.announcements()
		b.start()
		if n := b.facts(); n.HasMap() || n.Restarting() {
			t.Errorf("a new agent has a map: %v, restarts: %v", n.HasMap(), n.Restarting())
		}
		b.assertView("leaderless")
		l.awaitShares("web", "a2 b2 c2")
		if n := b.facts(); !n.HasMap() || n.Changed() != l.state().Nodes["b"].Changed || b.kernel.announcements() == before {
			t.Errorf("b has a map: %v, has changed at %d, has announced %d times", n.HasMap(), n.Changed(), b.kernel.announcements()-before)
		}
	})
}

// end has an agent prepare its end, and returns how long that took.
func (m *lanMachine) end(prepare func(*Coordinator, context.Context)) time.Duration {
	ctx, cancel := context.WithTimeout(m.lan.t.Context(), time.Minute)
	defer cancel()
	began := time.Now()
	prepare(m.agent.Coordinator, ctx)
	took := time.Since(began)
	m.kill()
	return took
}

func TestWiredKernelsServeWhileAgentsRestartP33(t *testing.T) {
	for _, row := range []struct {
		names, quorumLoss, shares string
		ofTwo                     bool
	}{
		{names: "abc", quorumLoss: cluster.QuorumLossFence, shares: "a2 b2 c2"},
		{names: "abc", quorumLoss: cluster.QuorumLossLastNode, shares: "a2 b2 c2", ofTwo: true},
		{names: "ab", quorumLoss: cluster.QuorumLossSurvive, shares: "a3 b3", ofTwo: true},
	} {
		onLAN(t, row.names, webWith(row.quorumLoss), func(t *testing.T, l *lanCluster) {
			l.start()
			a, b := l.node("a"), l.node("b")
			a.end((*Coordinator).Leave)
			assert.True(t, read(b, &l.leader) == b, "%+v: b does not lead", row)
			assert.Equal(t, row.ofTwo, a.kernel.extended > 0, "%+v: the restart lease only extends a running one", row)
			b.end((*Coordinator).Leave) // the quorum ends with it
			l.keepsShares(2*lanLease, "web", row.shares)
			a.start()
			b.start()
			l.keepsShares(4*lanLease, "web", row.shares)
			for name, n := range l.state().Nodes {
				if n.Restarting() || n.Failed {
					t.Errorf("%+v: %s is %+v", row, name, n)
				}
			}
		})
	}
}

func TestWiredAgentThatEndsHandsAllOverP35(t *testing.T) {
	services := []cluster.Definition{service("web", cluster.QuorumLossFence), service("db", cluster.QuorumLossFence, oneActive(cluster.RoleByEarshot))}
	for name, row := range map[string]struct {
		prepare               func(*Coordinator, context.Context)
		restartLease          time.Duration
		keepsLease, handsOver bool
	}{
		"stop":                           {prepare: (*Coordinator).Stop, restartLease: 10 * time.Second, keepsLease: true, handsOver: true},
		"stop without restart leases":    {prepare: (*Coordinator).Stop, handsOver: true},
		"shutdown":                       {prepare: (*Coordinator).Retire, restartLease: 10 * time.Second, handsOver: true},
		"restart without restart leases": {prepare: (*Coordinator).Leave},
	} {
		onLAN(t, "ab", services, func(t *testing.T, l *lanCluster) {
			l.timing.RestartLease = row.restartLease
			l.start()
			a := l.node("a")
			l.awaitShares("db", "a1")
			take(a, &a.kernel.tickled)
			took := a.end(row.prepare)
			left, _ := a.kernel.LeaseLeft()
			if left > lanLease != row.keepsLease || l.state().Nodes["a"].Restarting() != row.keepsLease {
				t.Errorf("%s: the lease lasts %v, and the log has %+v", name, left, l.state().Nodes["a"])
			}
			asked := read(a, &a.renewals)
			last := asked[len(asked)-1]
			if !last.Leaving || read(a, &l.leader) == a || took > 4*lanLease {
				t.Errorf("%s: it has taken %v, its last request is %+v", name, took, last)
			}
			assert.Equal(t, a.process, last.Process, "%s: a request for a restart lease has failed", name)
			if !row.handsOver {
				return
			}
			if got := l.shares("web"); got != "b6" || a.roles[len(a.roles)-1] != "db false" || len(a.kernel.tickled) == 0 {
				t.Errorf("%s: web is served by %s, on_role was told %q, tickled: %v", name, got, a.roles, a.kernel.tickled)
			}
		})
	}
}

// Its peers would wait for the next agent.
func TestWiredAgentFinishesItsMovesBeforeARestartP34(t *testing.T) {
	services := slices.Concat(webWith(cluster.QuorumLossFence), dbWithRole(0))
	services[1].QuorumLoss = cluster.QuorumLossFence
	pin := func(service, buckets, node string) cluster.Command {
		return cluster.Command{Pin: &cluster.Pin{Service: service, Buckets: buckets, Node: node}}
	}
	for name, row := range map[string]struct {
		move              cluster.Command
		restartLease      time.Duration
		listsFlows, waits bool
	}{
		"it gives buckets":                    {move: pin("web", "0-4", "a"), restartLease: time.Minute, listsFlows: true, waits: true},
		"it gives buckets, and ends for good": {move: pin("web", "0-4", "a"), waits: true},
		"it takes buckets, and ends for good": {move: pin("web", "0-5", "b")},
		"it takes a role":                     {move: pin("db", "0", "b"), restartLease: time.Minute},
	} {
		onLAN(t, "ab", services, func(t *testing.T, l *lanCluster) {
			l.timing.RestartLease = row.restartLease
			b := l.node("b")
			b.kernel.FlowCounts = map[string]map[hashmode.Bucket]spec.FlowCount{"web": {}}
			for bucket := range hashmode.Bucket(lanBuckets) {
				b.kernel.FlowCounts["web"][bucket] = spec.FlowCount{Active: 1}
			}
			l.history.Must(pin("web", "5", "b"))
			l.start()
			l.locked(func() {
				l.onCommit = func(st *cluster.State, c cluster.Command) {
					if c.RestartLease == nil {
						return
					}
					told := protocol.ProgressOfAll{"b": b.renewals[len(b.renewals)-1].Progress}
					unreleased := func(s cluster.Slot) bool { return slices.Contains(s.FormerOwners, "b") && !told.Released(s) }
					if st.Services["web"].Map.Any(unreleased) || len(st.Services["db"].Map.At(0).FormerOwners) > 0 {
						t.Errorf("%s: it restarts during the move", name)
					}
				}
			})
			l.commit(row.move)
			time.Sleep(time.Millisecond)
			began := time.Now()
			b.agent.Leave(t.Context())
			took, lists := time.Since(began), slices.Contains(read(b, &b.calls), protocol.PathFlowList)
			if lists != row.listsFlows || took >= lanLease != row.waits {
				t.Errorf("%s: it takes %v, and lists its flows: %v", name, took, lists)
			}
			l.commit(pin("web", "5", "a"))
			time.Sleep(lanLease / 2)
			assert.True(t, b.kernel.Service("web").Own.Has(5), "%s: it closes a bucket that it cannot release any more", name)
		})
	}
}

// Nothing moves without a quorum, so the agent does not wait for that. But it stops its server.
func TestWiredAgentWithoutAQuorumEndsSoonR6(t *testing.T) {
	services := []cluster.Definition{service("db", cluster.QuorumLossFence, oneActive(cluster.RoleByEarshot), func(d *cluster.Definition) { d.Grace = time.Minute })}
	for name, prepare := range map[string]func(*Coordinator, context.Context){"stop": (*Coordinator).Stop, "shutdown": (*Coordinator).Retire} {
		onLAN(t, "abc", services, func(t *testing.T, l *lanCluster) {
			l.start()
			a := l.node("a")
			l.awaitShares("db", "a1")
			l.node("b").powerOff()
			l.node("c").powerOff()
			took := a.end(prepare)
			if took > 2*stepTime || a.roles[len(a.roles)-1] != "db false" {
				t.Errorf("%s: it takes %v, and on_role was told %q", name, took, a.roles)
			}
		})
	}
}

func TestWiredAgentWithAQuorumGoesOnWaitingP35(t *testing.T) {
	onLAN(t, "a", webWith(cluster.QuorumLossFence), func(t *testing.T, l *lanCluster) {
		a := l.node("a")
		l.start()
		done := time.Now().Add(2 * l.timing.Tick)
		a.agent.awaitWithQuorum(t.Context(), func() bool { return time.Now().After(done) })
		assert.False(t, time.Now().Before(done), "it gives up although it gets leases")
	})
}
