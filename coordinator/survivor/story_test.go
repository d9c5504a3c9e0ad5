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

// A story runs a Survivor in a world, by a fake clock, and compares what it does and when. Times are in milliseconds:
// B is 50, L is 300, T is 500, and a lease is held for 270. "50..200/50 beacon" is a beacon at 50, 100, 150 and 200.
//
// A node with a lease reads beacons only in its steps. So it hears the last one of a peer that dies at 0 at 50.

type stories map[string]struct {
	script action
	want   string
}

// check compares the events of some topics. Those are the topics of the world's fakes, and the names of questions.
func (all stories) check(t *testing.T, topics ...string) {
	for name, story := range all {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := newWorld(t)
				w.topics = topics
				story.script(w)
				w.mu.Lock()
				got := w.String()
				w.mu.Unlock()
				if got != strings.Join(strings.Fields(story.want), " ") {
					t.Errorf("\n got: %s\nwant: %s", got, story.want)
				}
			})
		})
	}
}

// questions are asked after each tick. A changed answer is an event.
var questions = map[string]func(*world) any{
	"MayBegin":          func(w *world) any { return w.s.MayBegin() },
	"HoldsBack":         func(w *world) any { return w.s.HoldsBack() },
	"Alone":             func(w *world) any { return w.s.Alone() },
	"Reclaims":          func(w *world) any { return w.s.Reclaims() },
	"Isolated":          func(w *world) any { return w.s.Isolated() },
	"HeardClaim":        func(w *world) any { return w.s.HeardClaim() },
	"MayMissClaim":      func(w *world) any { return w.s.MayMissClaim() },
	"OtherWouldClaim":   func(w *world) any { return w.s.OtherWouldClaim() },
	"ServesAsLastNode":  func(w *world) any { return w.s.ServesAsLastNode() },
	"CountsAsIn":        func(w *world) any { return w.s.CountsAsIn() },
	"ClaimsByPendingIn": func(w *world) any { return w.s.ClaimsByPendingIn() },
	"HearsNobody":       func(w *world) any { return w.s.HearsNobody() },
	"HasClaimed":        func(w *world) any { return words("b c", w.s.HasClaimed("id-b"), w.s.HasClaimed("id-c")) },
	"Claimant":          func(w *world) any { return "[" + w.s.Claimant() + "]" },
	"LastNode":          func(w *world) any { return "[" + w.s.LastNode() + "]" },
	"Problem":           func(w *world) any { return w.s.Problem() != "" },
	"Unheard":           unheardPeers,
	"Standing":          func(w *world) any { return standingText(w.s.Standing(w.Answers(time.Now()))) },
	"lease":             func(w *world) any { return w.Answers(time.Now()) },
	"Owed":              func(w *world) any { return owners(w.s.Owed()) },
	"Serves": func(w *world) any {
		st, since := w.s.Serves()
		if st == nil {
			return "nothing"
		}
		return owners(st) + " since " + millis(since.Sub(w.zero))
	},
	"Known": func(w *world) any {
		st, addresses := w.s.Known()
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

// A timeline has the events of some topics.
type timeline struct {
	topics  []string
	zero    time.Time
	moments []moment
	values  map[string]any // by topic
}

type moment struct {
	at     time.Duration
	events string
}

func (l *timeline) add(topic, event string) {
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
func (l *timeline) set(topic string, value any) {
	if l.values[topic] != value {
		l.values[topic] = value
		l.add(topic, fmt.Sprint(topic, " ", value))
	}
}

func (l *timeline) String() string {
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
type action func(*world)

func do(actions ...action) action {
	return func(w *world) {
		for _, act := range actions {
			act(w)
		}
	}
}

// settle lets the Survivor do all that is due now. The lock orders the story's changes before its next reads.
func (w *world) settle() {
	synctest.Wait()
	w.lock()()
}

// wait lets some milliseconds pass. The first one starts the Survivor.
func wait(ms time.Duration) action {
	const tick = 10 * time.Millisecond
	return func(w *world) {
		if w.s == nil {
			w.start()
		}
		asks := slices.ContainsFunc(w.topics, func(topic string) bool { return questions[topic] != nil })
		for end := time.Now().Add(ms * time.Millisecond); time.Now().Before(end); {
			w.settle()
			pause := tick
			if !asks {
				pause = min(time.Until(end), interval-time.Since(w.zero)%interval)
			}
			time.Sleep(pause)
			w.settle()
			if time.Since(w.zero)%interval == 0 {
				w.othersAct()
			}
			w.askQuestions()
		}
		w.settle()
	}
}

func (w *world) askQuestions() {
	for _, topic := range w.topics {
		ask := questions[topic]
		if ask == nil {
			continue
		}
		w.settle()
		answer := ask(w)
		w.mu.Lock()
		w.set(topic, answer)
		w.mu.Unlock()
	}
}

// repeat does something after each interval.
func repeat(ms time.Duration, act action) action {
	return func(w *world) {
		for range ms * time.Millisecond / interval {
			do(wait(interval/time.Millisecond), act)(w)
		}
	}
}

// fromHere forgets the events so far, and counts the time anew.
func fromHere(w *world) { w.zero, w.moments = time.Now(), nil }

func fails(step string) action { return func(w *world) { w.fails[step] = true } }
func works(step string) action { return func(w *world) { w.fails[step] = false } }

// takes makes a step slow. A multiple of the interval would leave it to chance whether its end or a tick comes first.
func takes(step string, ms time.Duration) action {
	return func(w *world) { w.takes[step] = ms * time.Millisecond }
}

func stalls(ms time.Duration) action {
	return func(w *world) { w.stallEnd = time.Now().Add(ms * time.Millisecond) }
}

func configured(adapt func(*Config)) action { return func(w *world) { w.adapt = adapt } }

// bare leaves out all that a Config may lack.
var bare = configured(func(c *Config) {
	c.Key, c.Keys = c.Keys()[0], nil
	c.Learned, c.Failing, c.PairEnded, c.Lapsed, c.Unplugged, c.Roles, c.Neighbours = nil, nil, nil, nil, nil, nil, nil
})

// What happens to this node.

func unarmed(w *world)      { w.armed = false }
func granted(w *world)      { w.granting = true }
func notGranted(w *world)   { w.granting = false }
func clientsCome(w *world)  { w.clients = true }
func clientsPause(w *world) { w.clients = false }
func clientsFail(w *world)  { w.failing = true }
func recovers(w *world)     { w.failing, w.notReady = false, map[string]string{} }
func pairEnds(w *world)     { w.pairEnded = true }
func hasRole(w *world)      { w.roles = []string{"db"} }
func isSecond(w *world)     { w.self, w.other = "b", "a" }
func leads(w *world)        { w.lead = cluster.Leadership{Self: true, Since: time.Now()} }
func follows(w *world)      { w.lead.Self, w.lead.Addr = false, w.other+":7440" }
func hasNoLeader(w *world)  { w.lead = cluster.Leadership{} }
func agentEnds(w *world)    { w.s.Leave() }

func packetWaits(w *world) {
	protocol.Signal(w.held)
	w.settle()
}

func checkFails(service string) action {
	return func(w *world) { w.notReady[service] = "its check fails" }
}

func restartLease(ms time.Duration) action {
	return func(w *world) { w.restartEnd = time.Now().Add(ms * time.Millisecond) }
}

func hasUnicast(w *world) {
	w.addresses[0].Services = []spec.Service{{Relay: spec.Relay{Self: spec.NodeMAC{2}, Unicast: true}}}
}

func hasTwoNetworks(w *world) {
	w.addresses = []spec.Address{address(1, "eth1"), address(2, "eth1"), address(3, "eth2")}
}

// What the log gets.

func logs(change func(*coordtest.History)) action {
	return func(w *world) {
		change(w.history)
		protocol.Signal(w.changed)
		w.settle()
	}
}

// edits makes an entry that changes no map.
func edits(change func(*cluster.State)) action {
	return logs(func(h *coordtest.History) {
		st := *h.State
		st.Nodes, st.Services = maps.Clone(st.Nodes), maps.Clone(st.Services)
		st.Index++
		change(&st)
		h.State = &st
	})
}

func nodeIs(name string, change func(*cluster.Node)) action {
	return edits(func(st *cluster.State) {
		n := st.Nodes[name]
		change(&n)
		st.Nodes[name] = n
	})
}

func serviceIs(name string, change func(*cluster.Service)) action {
	return edits(func(st *cluster.State) {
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
	all := []action{logs(func(h *coordtest.History) { h.Define(name, 4); h.Replan() })}
	for _, change := range changes {
		all = append(all, serviceIs(name, change))
	}
	return do(all...)
}

func joins(node string) action      { return logs(func(h *coordtest.History) { h.Join(node, 1) }) }
func loggedDead(node string) action { return logs(func(h *coordtest.History) { h.Die(node) }) }

func loggedBack(node string) action {
	return logs(func(h *coordtest.History) {
		h.Must(cluster.Command{NodeBack: &cluster.NodeBack{Node: node, Term: h.Term}})
	})
}

// applyingStops has later entries in the log, but not in the applied state.
func applyingStops(w *world) { w.applied = w.history.State }

// What the peer of one of two nodes does.

func peerSays(f flags) action {
	return func(w *world) { w.peer.flags, w.peer.sends, w.peer.reads = f, true, true }
}

func peerIsDeaf(w *world)    { w.peer.reads = false }
func beaconsStop(w *world)   { w.peer.sends, w.peer.reads = false, false }
func tcpWorks(w *world)      { w.peer.tcp = true }
func tcpStops(w *world)      { w.peer.tcp = false }
func kernelAnswers(w *world) { w.peer.kernel = true }
func kernelStops(w *world)   { w.peer.kernel = false }
func peerSpeaks(w *world)    { w.s.Hear() }

// The beginnings of stories of two nodes.
var (
	leading   = flags{serves: true, leads: true}
	following = flags{serves: true}

	follower = do(follows, peerSays(leading), tcpWorks, kernelAnswers, granted, wait(200), fromHere)
	voter    = do(leads, peerSays(following), tcpWorks, kernelAnswers, granted, wait(200), fromHere)

	peerDies   = do(beaconsStop, tcpStops, kernelStops)
	leaderDies = do(peerDies, notGranted, hasNoLeader)

	// claimer has claimed, and loneVoter has declared its peer dead. Either is on guard unless clients have come.
	claimer   = do(follower, leaderDies, wait(850), fromHere)
	loneVoter = do(voter, peerDies, wait(400), loggedDead("b"), wait(600), fromHere)
)
