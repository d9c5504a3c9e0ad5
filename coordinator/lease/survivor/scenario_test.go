package survivor

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A scenario is a list of actions. It runs the Survivor of node a with a fakeAgent under a fake clock, and gives a
// transcript of what the Survivor does. The transcripts are golden files in testdata, which
// `go test ./coordinator/lease/survivor -update` rewrites. The actions of rules_test.go assert what must not change.
// See "Golden transcripts" in docs/internals/contributing.md.
//
// Unless a scenario changes that, node a is armed, has no lease and no leader, and its only peer b is silent. The one
// service is web, with `quorum_loss: survive`. The fake peers act once in each B.

// runScenario returns the transcript of some topics.
func runScenario(t *testing.T, topics []string, actions ...action) (transcript string) {
	synctest.Test(t, func(t *testing.T) {
		a := newFakeAgent(t)
		a.topics = topics
		do(actions...)(a)
		defer a.lock()()
		assert.Zero(t, a.unassertedClaims, "a claim has served, and the scenario has no assertClaim for it")
		transcript = a.String()
	})
	return transcript
}

const queryInterval = 10 * ms

// queries call the methods of the Survivor in each queryInterval, if they are topics of the scenario.
// A changed answer is an event.
var queries = map[string]func(*fakeAgent) any{
	"MayBegin":                 func(a *fakeAgent) any { return a.s.MayBegin() },
	"HoldsBack":                func(a *fakeAgent) any { return a.s.HoldsBack() },
	"Alone":                    func(a *fakeAgent) any { return a.s.Alone() },
	"Reclaims":                 func(a *fakeAgent) any { return a.s.Reclaims() },
	"Isolated":                 func(a *fakeAgent) any { return a.s.Isolated() },
	"HeardClaim":               func(a *fakeAgent) any { return a.s.HeardClaim() },
	"MayMissClaim":             func(a *fakeAgent) any { return a.s.MayMissClaim() },
	"OtherWouldClaim":          func(a *fakeAgent) any { return a.s.OtherWouldClaim() },
	"ServesAsLastNode":         func(a *fakeAgent) any { return a.s.ServesAsLastNode() },
	"CountsAsIn":               func(a *fakeAgent) any { return a.s.CountsAsIn() },
	"ClaimsByPendingIn":        func(a *fakeAgent) any { return a.s.ClaimsByPendingIn() },
	"HearsNobody":              func(a *fakeAgent) any { return a.s.HearsNobody() },
	"HasClaimed":               formerClaimants,
	"Claimant":                 func(a *fakeAgent) any { return strconv.Quote(a.s.Claimant()) },
	"LastNode":                 func(a *fakeAgent) any { return strconv.Quote(a.s.LastNode()) },
	"Problem is reported":      func(a *fakeAgent) any { return a.s.Problem() != "" },
	"peers in UnarmedWarnings": unheardPeers,
	"Standing":                 func(a *fakeAgent) any { return standingText(a.s.Standing(a.HasLease(time.Now()))) },
	"kernel has lease":         func(a *fakeAgent) any { return a.HasLease(time.Now()) },
	"Owed":                     func(a *fakeAgent) any { return owners(a.s.Owed()) },
	"Serves": func(a *fakeAgent) any {
		st, since := a.s.Serves()
		if st == nil {
			return "nothing"
		}
		return owners(st) + " since " + millis(since.Sub(a.zero))
	},
	"Known": func(a *fakeAgent) any {
		st, addresses := a.s.Known()
		if st == nil {
			return "nothing"
		}
		return fmt.Sprint("log entry ", st.Index, " with ", addressText(addresses))
	},
}

func formerClaimants(a *fakeAgent) any {
	return list(wordIf(a.s.HasClaimed("id-b"), "b"), wordIf(a.s.HasClaimed("id-c"), "c"))
}

// owners names the owner of each bucket.
func owners(st *cluster.State) string {
	if st == nil {
		return "nothing"
	}
	var all []string
	for _, name := range st.ServiceNames() {
		text := name + "="
		for _, slot := range st.Services[name].Map.All() {
			text += slot.Owner
		}
		all = append(all, text)
	}
	return "bucket owners " + strings.Join(all, " ")
}

// An action is a part of a scenario.
type action func(*fakeAgent)

func do(actions ...action) action {
	return func(a *fakeAgent) {
		for _, act := range actions {
			act(a)
		}
	}
}

// settle lets the Survivor do all that is due now. The lock orders the scenario's changes before its next reads.
func (a *fakeAgent) settle() {
	synctest.Wait()
	a.lock()()
}

// wait lets time pass. The first wait starts the Survivor.
func wait(d time.Duration) action {
	return func(a *fakeAgent) {
		if a.s == nil {
			a.start()
		}
		asks := slices.ContainsFunc(a.topics, func(topic string) bool { return queries[topic] != nil })
		for end := time.Now().Add(d); time.Now().Before(end); {
			a.settle()
			pause := queryInterval
			if !asks {
				pause = min(time.Until(end), B-time.Since(a.zero)%B)
			}
			time.Sleep(pause)
			a.settle()
			if time.Since(a.zero)%B == 0 {
				a.runPeers()
			}
			a.runQueries()
		}
		a.settle()
	}
}

func (a *fakeAgent) runQueries() {
	for _, topic := range a.topics {
		ask := queries[topic]
		if ask == nil {
			continue
		}
		a.settle()
		answer := ask(a)
		a.mu.Lock()
		a.set(topic, fmt.Sprint(topic, " = ", answer))
		a.mu.Unlock()
	}
}

// repeat lets time pass, and does something after each B.
func repeat(d time.Duration, act action) action {
	return func(a *fakeAgent) {
		for range d / B {
			do(wait(B), act)(a)
		}
	}
}

// restartClock forgets the events so far, and counts the time anew.
func restartClock(a *fakeAgent) { a.zero, a.events = time.Now(), nil }

func fails(step string) action { return func(a *fakeAgent) { a.fails[step] = true } }
func works(step string) action { return func(a *fakeAgent) { a.fails[step] = false } }

// takes makes a step slow. A multiple of the interval would leave it to chance whether its end or a tick comes first.
func takes(step string, d time.Duration) action {
	return func(a *fakeAgent) { a.takes[step] = d }
}

// stalls stops the loop of the Survivor in its next turn, until so long after now.
func stalls(d time.Duration) action {
	return func(a *fakeAgent) { a.stallEnd = time.Now().Add(d) }
}

func configured(adapt func(*Config)) action { return func(a *fakeAgent) { a.adapt = adapt } }

// minimalConfig leaves out all that a Config may lack.
var minimalConfig = configured(func(c *Config) {
	c.Key, c.Keys = c.Keys()[0], nil
	c.Learned, c.Failing, c.PairEnded, c.Lapsed, c.Unplugged, c.Roles, c.Neighbours = nil, nil, nil, nil, nil, nil, nil
})

// What happens to this node.

func unarmed(a *fakeAgent)      { a.armed = false }
func granted(a *fakeAgent)      { a.granting = true }
func notGranted(a *fakeAgent)   { a.granting = false }
func clientsCome(a *fakeAgent)  { a.clients = true }
func clientsPause(a *fakeAgent) { a.clients = false }
func clientsFail(a *fakeAgent)  { a.failing = true }
func recovers(a *fakeAgent)     { a.failing, a.notReady = false, map[string]string{} }
func pairEnds(a *fakeAgent)     { a.pairEnded = true }
func hasRole(a *fakeAgent)      { a.roles = []string{"db"} }
func isSecond(a *fakeAgent)     { a.self, a.other = "b", "a" }
func leads(a *fakeAgent)        { a.lead = cluster.Leadership{Self: true, Since: time.Now()} }
func follows(a *fakeAgent)      { a.lead.Self, a.lead.Addr = false, a.other+":7440" }
func hasNoLeader(a *fakeAgent)  { a.lead = cluster.Leadership{} }
func agentEnds(a *fakeAgent)    { a.s.Leave() }

func packetIsQueued(a *fakeAgent) {
	protocol.Signal(a.held)
	a.settle()
}

func checkFails(service string) action {
	return func(a *fakeAgent) { a.notReady[service] = "its check fails" }
}

func restartLease(d time.Duration) action {
	return func(a *fakeAgent) { a.restartEnd = time.Now().Add(d) }
}

func hasUnicast(a *fakeAgent) {
	a.addresses[0].Services = []spec.Service{{Relay: spec.Relay{Self: spec.NodeMAC{2}, Unicast: true}}}
}

func hasTwoNetworks(a *fakeAgent) {
	a.addresses = []spec.Address{address(1, "eth1"), address(2, "eth1"), address(3, "eth2")}
}

// What the log gets.

func commits(change func(*coordtest.History)) action {
	return func(a *fakeAgent) {
		change(a.history)
		protocol.Signal(a.changed)
		a.settle()
	}
}

// editsState makes an entry that changes no map.
func editsState(change func(*cluster.State)) action {
	return commits(func(h *coordtest.History) {
		st := *h.State
		st.Nodes, st.Services = maps.Clone(st.Nodes), maps.Clone(st.Services)
		st.Index++
		change(&st)
		h.State = &st
	})
}

func nodeIs(name string, change func(*cluster.Node)) action {
	return editsState(func(st *cluster.State) {
		n := st.Nodes[name]
		change(&n)
		st.Nodes[name] = n
	})
}

func serviceIs(name string, change func(*cluster.Service)) action {
	return editsState(func(st *cluster.State) {
		v := st.Services[name]
		change(&v)
		st.Services[name] = v
	})
}

func out(n *cluster.Node)        { n.Out = true }
func restarting(n *cluster.Node) { n.RestartLease = time.Minute }
func restarted(n *cluster.Node)  { n.RestartLease = 0 }

func fenced(v *cluster.Service)         { v.QuorumLoss = cluster.QuorumLossFence }
func surviving(v *cluster.Service)      { v.QuorumLoss = cluster.QuorumLossSurvive }
func lastNodeServes(v *cluster.Service) { v.QuorumLoss = cluster.QuorumLossLastNode }
func oneActive(v *cluster.Service)      { v.Active = cluster.ActiveOne }
func database(v *cluster.Service)       { v.Active, v.RoleBy = cluster.ActiveOne, cluster.RoleByDatabase }

func hasService(name string, changes ...func(*cluster.Service)) action {
	all := []action{commits(func(h *coordtest.History) { h.Define(name, 4); h.Replan() })}
	for _, change := range changes {
		all = append(all, serviceIs(name, change))
	}
	return do(all...)
}

func joins(node string) action      { return commits(func(h *coordtest.History) { h.Join(node, 1) }) }
func loggedDead(node string) action { return commits(func(h *coordtest.History) { h.Die(node) }) }

func loggedBack(node string) action {
	return commits(func(h *coordtest.History) {
		h.Must(cluster.Command{NodeBack: &cluster.NodeBack{Node: node, Term: h.Term}})
	})
}

// applyingStops has later entries in the log, but not in the applied state.
func applyingStops(a *fakeAgent) { a.applied = a.history.State }

// What the peer of one of two nodes does.

func peerSends(f flags) action {
	return func(a *fakeAgent) { a.peer.flags, a.peer.sends, a.peer.reads = f, true, true }
}

func peerIsDeaf(a *fakeAgent)       { a.peer.reads = false }
func beaconsStop(a *fakeAgent)      { a.peer.sends, a.peer.reads = false, false }
func tcpWorks(a *fakeAgent)         { a.peer.tcp = true }
func tcpStops(a *fakeAgent)         { a.peer.tcp = false }
func kernelAnswers(a *fakeAgent)    { a.peer.kernel = true }
func kernelStops(a *fakeAgent)      { a.peer.kernel = false }
func peerSendsRequest(a *fakeAgent) { a.s.Hear() }

// The beginnings of scenarios of two nodes.
var (
	leading   = flags{serves: true, leads: true}
	following = flags{serves: true}

	asFollower = do(follows, peerSends(leading), tcpWorks, kernelAnswers, granted, wait(200*ms), restartClock)
	asVoter    = do(leads, peerSends(following), tcpWorks, kernelAnswers, granted, wait(200*ms), restartClock)

	peerDies   = do(beaconsStop, tcpStops, kernelStops)
	leaderDies = do(peerDies, notGranted, hasNoLeader)

	// asClaimant has claimed, and asLoneVoter has declared its peer dead. Either is on guard unless clients have come.
	asClaimant  = do(asFollower, leaderDies, wait(850*ms), assertClaim, restartClock)
	asLoneVoter = do(asVoter, peerDies, wait(400*ms), loggedDead("b"), wait(600*ms), restartClock)
)
