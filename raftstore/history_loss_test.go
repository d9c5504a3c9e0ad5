package raftstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

// addService has the seed as the last byte of its address, too.
func addService(name string, seed uint32) cluster.Command {
	return cluster.Command{Define: &cluster.Define{Seed: seed, Definition: cluster.Definition{
		Name: name, Address: netip.MustParsePrefix(fmt.Sprintf("192.0.2.%d/24", seed)), Interface: "eth1", Hash: hashmode.SourceIP, Buckets: 4,
		MAC: fmt.Sprintf("01:00:5e:00:02:%02x", seed), MACMode: "multicast", OnFail: cluster.OnFailDrain, QuorumLoss: cluster.QuorumLossFence,
	}}}
}

func noOps(count int) []cluster.Command {
	return slices.Repeat([]cluster.Command{{NoOp: &cluster.NoOp{}}}, count)
}

// wordsOf has the changes of each loss, and the services to take along in brackets.
func wordsOf(losses []Loss) string {
	var all []string
	for _, loss := range losses {
		text := strings.Join(loss.Changes, "; ")
		for _, d := range loss.Services {
			text += " [" + d.Name + "]"
		}
		all = append(all, text)
	}
	return strings.Join(all, " | ")
}

func (n *node) assertLosses(want string) {
	n.t.Helper()
	assert.Equal(n.t, want, wordsOf(n.Losses()), "losses that %s has noted", n.options.Name)
}

// staysUp gives the nodes time to meet.
func staysUp(t *testing.T, nodes ...*node) {
	t.Helper()
	time.Sleep(10 * testLease)
	for _, n := range nodes {
		select {
		case <-n.ended:
			t.Errorf("%s has ended: %v", n.options.Name, n.wait())
		default:
		}
	}
}

// The voter of two is dead, and the other node starts a new cluster with the same key, name and address.
func TestANewClusterStaysApartFromTheOldVoterP39(t *testing.T) {
	for _, entries := range []int{0, 50} { // the second one has the higher index
		t.Run(fmt.Sprint(entries), func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				nodes := usualCluster(t, 2)
				old, anew := nodes[0], nodes[1]
				commitOn(t, old, nodes, append(noOps(10), addService("web", 1))...)
				stopAll(nodes)
				require.NoError(t, os.RemoveAll(anew.options.DataDir))
				anew.options.Peers = nil
				settle(t, []*node{anew.start()})
				commitOn(t, anew, nil, addService("new", 2))
				commitOn(t, anew, nil, noOps(entries)...)
				old.start().awaitLead()
				staysUp(t, nodes...)
			})
		})
	}
}

// cutOffAndRecovered is a cluster of three. The first two have got these commands without the third, which was recovered.
// No node runs.
func cutOffAndRecovered(t *testing.T, commands ...cluster.Command) (others []*node, survivor *node) {
	t.Helper()
	nodes := usualCluster(t, 3)
	commitOn(t, leaderOf(t, nodes), nodes, addService("web", 1))
	others, survivor = nodes[:2], nodes[2]
	survivor.stop()
	commitOn(t, leaderOf(t, others), others, append(commands, cluster.Command{NoOp: &cluster.NoOp{}})...)
	stopAll(others)
	recoverNode(t, survivor)
	return others, survivor
}

func TestLossesOfARecoveryAreKeptUntilClearedP41(t *testing.T) {
	const gone = "service new existed at 192.0.2.2"
	for name, c := range map[string]struct {
		lost    []cluster.Command
		answers bool
		want    string
	}{
		"a service with clients": {lost: []cluster.Command{addService("new", 2)}, answers: true, want: gone + "; n2 was in [new]"},
		"a rollback on purpose":  {lost: []cluster.Command{addService("new", 2)}, want: gone + "; n2 was in"},
		"a setting":              {lost: []cluster.Command{takeOut("n1")}, answers: true, want: "n1 was out; n2 was in"},
		"nothing":                {answers: true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				others, survivor := cutOffAndRecovered(t, c.lost...)
				survivor.start().awaitLead()
				testenv.Eventually(t, "its state", survivor.isKnown)
				commitOn(t, survivor, nil, takeOut("n2")) // the histories differ by that, whatever is lost
				for _, n := range others {
					n.agent.answers = c.answers
					n.start().endsWith(ErrRolledBack).start()
				}
				settle(t, append(others, survivor))
				survivor.assertLosses("")
				n := others[0]
				n.stop()
				n.start().assertLosses(c.want)
				require.NoError(t, n.ClearLosses())
				n.assertLosses("")
				n.stop()
				n.start().assertLosses("")
				others[1].assertLosses(c.want)
			})
		})
	}
}

// The manual says to forget the lost nodes after a recovery. Then they end, and no status would have their notes.
func TestForgottenNodesLeaveTheirServicesWithTheWinner(t *testing.T) {
	for name, c := range map[string]struct {
		lost cluster.Command
		want string
	}{
		"a service": {addService("new", 2), "service new existed at 192.0.2.2; n1 was a member; n2 was a member [new]"},
		"a setting": {takeOut("n1"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				others, survivor := cutOffAndRecovered(t, c.lost)
				survivor.start().awaitLead()
				testenv.Eventually(t, "its state", survivor.isKnown)
				for _, n := range others {
					kill(t, survivor, n.options.Name)
					require.NoError(t, forget(survivor, n.options.Name))
				}
				for _, answers := range []bool{false, true, false} {
					others[0].agent.answers = answers
					others[0].start().endsWith(ErrForgotten)
				}
				survivor.stop()
				survivor.start().assertLosses(c.want)
			})
		})
	}
}

// The image differs from the cluster, but only in what the cluster has changed since.
func TestOldImageLosesOnlyCommandsSinceItsRestore(t *testing.T) {
	for want, alone := range map[string][]cluster.Command{"": nil, "service new existed at 192.0.2.2; n2 was in": {addService("new", 2)}, "n1 was out; n2 was in": {takeOut("n1")}} {
		t.Run(want, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				nodes := usualCluster(t, 2)
				voter, other := nodes[0], nodes[1]
				commitOn(t, voter, nodes, addService("web", 1))
				voter.stop()
				image := voter.image()
				voter.start().awaitLead()
				commitOn(t, voter, nodes, takeOut("n2"), cluster.Command{NoOp: &cluster.NoOp{}})
				stopAll(nodes)
				voter.options.DataDir = image
				voter.start().awaitLead()
				commitOn(t, voter, nil, alone...)
				other.start()
				voter.endsWith(ErrRolledBack).start().assertLosses(want)
			})
		})
	}
}

func TestLossByListsWhatAnEndedHistoryLosesP41(t *testing.T) {
	const gone = "service db existed at 192.0.2.1"
	database := func(barred ...string) setup {
		return func(f *compareFixture) {
			v := serviceWith(f.t, "a", "")
			v.Name, v.Barred = "db", barred
			f.Newest().Services["db"] = v
		}
	}
	out := func(f *compareFixture) { f.peer.state.Nodes["b"] = cluster.Node{Out: true} }
	removed := func(f *compareFixture) { f.peer.state.Removed = map[string]bool{"db": true} }
	hasOrders := func(f *compareFixture) { f.peer.HasOperatorCommand = true }
	both := func(f *compareFixture) { f.peer.state.Services = f.Newest().Services }
	slow := func(f *compareFixture) {
		f.before = func() { time.Sleep(transport.DialTimeout(testLease) + testLease/2) }
	}
	garbled := func(f *compareFixture) {
		f.client = &http.Client{Transport: fixedAnswerTransport(`{"has_order":true,"has_order":1}`)}
	}
	served := ending{err: ErrRolledBack, served: true}
	for name, c := range map[string]struct {
		given []setup
		end   ending
		want  string
	}{
		"no difference":             {nil, served, ""},
		"an image":                  {[]setup{out, hasOrders}, served, ""},
		"the winner cannot tell":    {[]setup{out}, served, "b was in"},
		"or does not answer":        {[]setup{out, hasOrders, failing(1, errSilent)}, served, "b was in"},
		"or sends nonsense":         {[]setup{out, garbled}, served, "b was in"},
		"it answers late":           {[]setup{out, hasOrders, slow}, served, ""},
		"a service that both have":  {[]setup{database(), both}, served, ""},
		"a removed node's settings": {[]setup{out}, ending{err: ErrForgotten}, ""},
		"its service":               {[]setup{database()}, ending{err: ErrForgotten}, gone},
		"a service with clients":    {[]setup{database(), hasOrders}, served, gone + " [db]"},
		"a database with a bar":     {[]setup{database("b")}, served, gone},
		"a service removed since":   {[]setup{database(), removed, hasOrders}, served, ""},
		"and added again here":      {[]setup{database(), removed}, served, gone},
	} {
		inComparison(t, name, c.given, func(f *compareFixture) {
			c.end.winner, c.end.at = f.peer, "b"
			require.NoError(f.t, f.noteLoss(f.lossBy(f.t.Context(), c.end)))
			assert.Equal(f.t, c.want, wordsOf(f.Losses()), "noted")
			assert.Equal(f.t, c.want != "", len(f.Losses()) > 0, "there is a note")
			assert.Nil(f.t, f.lossBy(f.t.Context(), ending{err: ErrCopied}), "without a comparison")
		})
	}
}

func TestAReinstalledNodeNotesALossOnlyIfItHadAPrimaryP41(t *testing.T) {
	for name, c := range map[string]struct {
		primary, want string
	}{
		"no primary": {},
		"a primary":  {primary: "a", want: "a was the primary of db"},
	} {
		inComparison(t, name, nil, func(f *compareFixture) {
			f.Newest().Services["db"], f.peer.state.Services["db"] = serviceWith(f.t, c.primary, ""), serviceWith(f.t, "b", "")
			loss := f.lossBy(f.t.Context(), ending{err: ErrRolledBack, winner: f.peer, at: "b", reinstalled: true})
			require.NoError(f.t, f.noteLoss(loss))
			assert.Equal(f.t, c.want, wordsOf(f.Losses()))
		})
	}
}

// A fixedAnswerTransport answers each request with this body.
type fixedAnswerTransport string

func (a fixedAnswerTransport) RoundTrip(*http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	_, err := w.WriteString(string(a))
	return w.Result(), err
}

func TestHistoryEndRecordsWhetherTheNodeServedP41(t *testing.T) {
	for _, answers := range []bool{false, true} {
		inComparison(t, fmt.Sprint(answers), nil, func(f *compareFixture) {
			f.answers = answers
			hasEnded(f)
			assert.Equal(f.t, answers, (<-f.histories.ending).served, "served")
		})
	}
}

func TestALossOutlastsItsHistoryP41(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		s := openNew(t)
		err := s.replaceHistory(ending{winner: historyOf("B", "BC", "BC"), at: at(2), loss: &Loss{Changes: []string{"x"}}})
		require.NoError(t, err)
		got := wordsOf(reopen(t, s).Losses())
		assert.Equal(t, "x", got, "the noted loss")
	})
}

func TestLostServicesAreNamedInOrderP41(t *testing.T) {
	lost := cluster.NewState()
	for name := range strings.SplitSeq("qwertyuiopasdfghjkl", "") {
		lost.Services[name] = serviceWith(t, "a", "")
	}
	got := lostChanges(lost, cluster.NewState())
	if len(got) != len(lost.Services) || !slices.IsSorted(got) {
		t.Errorf("%q", got)
	}
}

func TestEachLossIsNotedOnceP41(t *testing.T) {
	inComparison(t, "by the winner", nil, func(f *compareFixture) {
		changed, cancel := f.Changed()
		defer cancel()
		with := Loss{Changes: []string{"x"}, Services: []cluster.Definition{{Name: "new"}}}
		for _, loss := range []Loss{{Changes: []string{"x"}}, {Changes: []string{"y"}}, with, {Changes: []string{"x"}}} {
			assert.Equal(f.t, http.StatusOK, f.serve(pathGone, goneRequest{Loss: &loss}), "status")
		}
		assert.Equal(f.t, 1, len(changed), "the agent is told")
		assert.Equal(f.t, http.StatusConflict, f.serve(pathGone, json.RawMessage(`{"loss":{"changes":["z"],"node":1}}`)), "a garbled request")
		assert.Equal(f.t, "x [new] | y", wordsOf(f.Losses()), "noted")
		d, _ := f.revert(0, "")
		f.disk.db = &writeLosingDisk{revertedDisk: d, failsIn: 1}
		require.ErrorIs(f.t, f.ClearLosses(), errMedium)
		assert.Equal(f.t, "x [new] | y", wordsOf(f.Losses()), "after a failed write")
	})
}

func TestALossThatCannotBeStoredIsRefusedP41(t *testing.T) {
	inComparison(t, "by the winner", nil, func(f *compareFixture) {
		d, _ := f.revert(0, "")
		f.disk.db = &writeLosingDisk{revertedDisk: d, failsIn: 1}
		assert.Equal(f.t, http.StatusConflict, f.serve(pathGone, goneRequest{Loss: &Loss{Changes: []string{"x"}}}))
		assert.Empty(f.t, f.Losses())
	})
}

func TestLastOperatorCommandIdentifiesALogP41(t *testing.T) {
	noOp := cluster.Command{NoOp: &cluster.NoOp{}}
	logOf := func(commands ...cluster.Command) *raft.InmemStore {
		log := raft.NewInmemStore()
		for i, c := range commands {
			data, err := c.Encode()
			err = errors.Join(err, log.StoreLog(&raft.Log{Index: uint64(5 + i), Term: 2, Data: data}))
			require.NoError(t, err)
		}
		return log
	}
	for _, c := range []cluster.Command{
		addService("web", 1), takeOut("a"), {ChangeServices: &cluster.ChangeServices{}}, {Pin: &cluster.Pin{}}, {Join: &cluster.Join{}}, {Forget: &cluster.Forget{}},
	} {
		got := lastOperatorCommand(logOf(takeOut("b"), c, cluster.Command{NodeDead: &cluster.NodeDead{}}, noOp), 8)
		assert.EqualValues(t, 6, got.Index, "%+v", c)
	}
	for last, want := range map[uint64]uint64{6: 5, 9: 0} {
		got := lastOperatorCommand(logOf(noOp, noOp), last)
		assert.EqualValues(t, want, got.Index, "without an operator's command up to %d", last)
	}
	inComparison(t, "the winner looks it up", nil, func(f *compareFixture) {
		own, recovered := f.sumOf(2), entrySum{Index: 70, Term: 1, Sum: 1}
		f.histories.origins = []origin{{}, {OperatorCommand: recovered}}
		for e, want := range map[entrySum]bool{own: true, recovered: true, {own.Index, own.Term, own.Sum + 1}: false, {Index: 99}: false, {}: false} {
			f.serve(pathLog, logRequest{OperatorCommand: e})
			assert.Equal(f.t, want, f.served.HasOperatorCommand, fmt.Sprint(e))
		}
	})
}
