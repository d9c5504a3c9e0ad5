package survivor

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A story runs a Survivor with a fakeAgent, by a fake clock, and compares what it does and when. Times are in milliseconds:
// B is 50, L is 300, T is 500, and a lease is held for 270. "50..200/50 beacon" is a beacon at 50, 100, 150 and 200.
//
// A node with a lease reads beacons only in its steps. So it hears the last one of a peer that dies at 0 at 50.

type stories map[string]struct {
	script action
	want   string
}

// check compares the events of some topics. Those are the topics of the fakeAgent's fakes, and the names of questions.
func (all stories) check(t *testing.T, topics ...string) {
	for name, story := range all {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				a := newFakeAgent(t)
				a.topics = topics
				story.script(a)
				a.mu.Lock()
				got := a.String()
				a.mu.Unlock()
				if got != strings.Join(strings.Fields(story.want), " ") {
					t.Errorf("\n got: %s\nwant: %s", got, story.want)
				}
			})
		})
	}
}

// queries are asked after each tick. A changed answer is an event.
var queries = map[string]func(*fakeAgent) any{
	"MayBegin":          func(a *fakeAgent) any { return a.s.MayBegin() },
	"HoldsBack":         func(a *fakeAgent) any { return a.s.HoldsBack() },
	"Alone":             func(a *fakeAgent) any { return a.s.Alone() },
	"Reclaims":          func(a *fakeAgent) any { return a.s.Reclaims() },
	"Isolated":          func(a *fakeAgent) any { return a.s.Isolated() },
	"HeardClaim":        func(a *fakeAgent) any { return a.s.HeardClaim() },
	"MayMissClaim":      func(a *fakeAgent) any { return a.s.MayMissClaim() },
	"OtherWouldClaim":   func(a *fakeAgent) any { return a.s.OtherWouldClaim() },
	"ServesAsLastNode":  func(a *fakeAgent) any { return a.s.ServesAsLastNode() },
	"CountsAsIn":        func(a *fakeAgent) any { return a.s.CountsAsIn() },
	"ClaimsByPendingIn": func(a *fakeAgent) any { return a.s.ClaimsByPendingIn() },
	"HearsNobody":       func(a *fakeAgent) any { return a.s.HearsNobody() },
	"HasClaimed":        func(a *fakeAgent) any { return namesOf("b c", a.s.HasClaimed("id-b"), a.s.HasClaimed("id-c")) },
	"Claimant":          func(a *fakeAgent) any { return "[" + a.s.Claimant() + "]" },
	"LastNode":          func(a *fakeAgent) any { return "[" + a.s.LastNode() + "]" },
	"Problem":           func(a *fakeAgent) any { return a.s.Problem() != "" },
	"Unheard":           unheardPeers,
	"Standing":          func(a *fakeAgent) any { return standingText(a.s.Standing(a.Answers(time.Now()))) },
	"lease":             func(a *fakeAgent) any { return a.Answers(time.Now()) },
	"Owed":              func(a *fakeAgent) any { return owners(a.s.Owed()) },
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
		return fmt.Sprint("entry ", st.Index, " ", hosts(addresses))
	},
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
	return strings.Join(all, " ")
}

// A transcript has the events of some topics.
type transcript struct {
	topics  []string
	zero    time.Time
	moments []moment
	values  map[string]any // by topic
}

type moment struct {
	at     time.Duration
	events string
}

func (l *transcript) add(topic, event string) {
	if !slices.Contains(l.topics, topic) {
		return
	}
	at, last := time.Since(l.zero), len(l.moments)-1
	if last >= 0 && l.moments[last].at == at {
		l.moments[last].events += ", " + event
		return
	}
	l.moments = append(l.moments, moment{at, event})
}

// set adds a value that differs from the last one.
func (l *transcript) set(topic string, value any) {
	if l.values[topic] != value {
		l.values[topic] = value
		l.add(topic, fmt.Sprint(topic, " ", value))
	}
}

func (l *transcript) String() string {
	var parts []string
	for rest := l.moments; len(rest) > 0; {
		n := 1
		for n < len(rest) && rest[n].events == rest[0].events && rest[n].at-rest[n-1].at == rest[1].at-rest[0].at {
			n++
		}
		at := millis(rest[0].at)
		if n > 2 {
			at += ".." + millis(rest[n-1].at) + "/" + millis(rest[1].at-rest[0].at)
		} else {
			n = 1
		}
		parts = append(parts, at+" "+rest[0].events)
		rest = rest[n:]
	}
	return strings.Join(parts, "; ")
}

func millis(d time.Duration) string { return fmt.Sprint(float64(d) / float64(time.Millisecond)) }

// An action is a part of a story.
type action func(*fakeAgent)

func do(actions ...action) action {
	return func(a *fakeAgent) {
		for _, act := range actions {
			act(a)
		}
	}
}

// settle lets the Survivor do all that is due now. The lock orders the story's changes before its next reads.
func (a *fakeAgent) settle() {
	synctest.Wait()
	a.lock()()
}

// wait lets some milliseconds pass. The first one starts the Survivor.
func wait(ms time.Duration) action {
	const tick = 10 * time.Millisecond
	return func(a *fakeAgent) {
		if a.s == nil {
			a.start()
		}
		asks := slices.ContainsFunc(a.topics, func(topic string) bool { return queries[topic] != nil })
		for end := time.Now().Add(ms * time.Millisecond); time.Now().Before(end); {
			a.settle()
			pause := tick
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
		a.set(topic, answer)
		a.mu.Unlock()
	}
}

// repeat does something after each interval.
func repeat(ms time.Duration, act action) action {
	return func(a *fakeAgent) {
		for range ms * time.Millisecond / B {
			do(wait(B/time.Millisecond), act)(a)
		}
	}
}

// restartClock forgets the events so far, and counts the time anew.
func restartClock(a *fakeAgent) { a.zero, a.moments = time.Now(), nil }

func fails(step string) action { return func(a *fakeAgent) { a.fails[step] = true } }
func works(step string) action { return func(a *fakeAgent) { a.fails[step] = false } }

// takes makes a step slow. A multiple of the interval would leave it to chance whether its end or a tick comes first.
func takes(step string, ms time.Duration) action {
	return func(a *fakeAgent) { a.takes[step] = ms * time.Millisecond }
}

func stalls(ms time.Duration) action {
	return func(a *fakeAgent) { a.stallEnd = time.Now().Add(ms * time.Millisecond) }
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

func restartLease(ms time.Duration) action {
	return func(a *fakeAgent) { a.restartEnd = time.Now().Add(ms * time.Millisecond) }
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

// The beginnings of stories of two nodes.
var (
	leading   = flags{serves: true, leads: true}
	following = flags{serves: true}

	asFollower = do(follows, peerSends(leading), tcpWorks, kernelAnswers, granted, wait(200), restartClock)
	asVoter    = do(leads, peerSends(following), tcpWorks, kernelAnswers, granted, wait(200), restartClock)

	peerDies   = do(beaconsStop, tcpStops, kernelStops)
	leaderDies = do(peerDies, notGranted, hasNoLeader)

	// asClaimant has claimed, and asLoneVoter has declared its peer dead. Either is on guard unless clients have come.
	asClaimant  = do(asFollower, leaderDies, wait(850), restartClock)
	asLoneVoter = do(asVoter, peerDies, wait(400), loggedDead("b"), wait(600), restartClock)
)
