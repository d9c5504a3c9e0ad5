package handoff

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/plan"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// packet is what rules decide about: a client's address and port, and the port
// that it asks.
type packet struct {
	client netip.AddrPort
	port   spec.Port
}

// roleFor is what the rules of a node make of a packet: the first service that
// names the port decides, or the first of all by the source address.
func roleFor(rs rules, p packet) Role {
	services := slices.Clone(rs.Services)
	slices.SortFunc(services, func(a, b spec.Service) int { return strings.Compare(a.Name, b.Name) })
	for _, s := range services {
		if len(s.Ports) == 0 || slices.Contains(s.Ports, p.port) {
			return rs.role(s, s.Hash.Bucket(p.client, p.port.Number))
		}
	}
	if len(services) == 0 {
		return none
	}
	return rs.role(services[0], services[0].Hash.SourceOnly().Bucket(p.client, p.port.Number))
}

// rules are what a kernel holds, and the buckets for which its node waits. It
// opens nothing there; the packets of its own flows come through again once it
// has been told of the release.
type rules struct {
	spec.Ruleset
	waiting map[string]hashmode.Set
}

func rulesOf(st *cluster.State, node string, l protocol.ProgressOfAll, before rules) rules {
	o := openedBy(before.Ruleset)
	o.hadLease = true
	rs := rules{desired(st, node, localFacts{progress: l, opened: o}), map[string]hashmode.Set{}}
	for _, s := range rs.Services {
		rs.waiting[s.Name] = s.TakingOver
	}
	return rs
}

func (rs rules) role(s spec.Service, b hashmode.Bucket) Role {
	switch {
	case rs.waiting[s.Name].Has(b):
		return TakingOver
	case s.Own.Has(b):
		return Own
	case s.TakenOver.Has(b):
		return TakenOver
	case s.Draining.Has(b):
		return Draining
	}
	return none
}

// redefined is a cluster of living nodes whose services change all the time:
// maps reach kernels late, and news of that later.
type redefined struct {
	*rapid.T
	states  []*cluster.State
	kernels map[string]rules
	knows   map[string]protocol.ProgressOfAll // what each node knows of all
	flows   map[packet]string                 // open, and at which node
}

func (r *redefined) state() *cluster.State { return r.states[len(r.states)-1] }

func (r *redefined) apply(c cluster.Command) {
	next, err := r.state().Apply(r.state().Index+1, 1, c)
	if err != nil && c.ChangeServices == nil && c.Define == nil {
		r.Fatalf("%+v: %v", c, err)
	}
	r.states = append(r.states, next)
}

func (r *redefined) node() string {
	return rapid.SampledFrom([]string{"a", "b", "c"}).Draw(r.T, "node")
}

func (r *redefined) packet() packet {
	addr := netip.AddrFrom4([4]byte{10, 0, 0, byte(rapid.IntRange(1, 6).Draw(r.T, "client"))})
	return packet{
		netip.AddrPortFrom(addr, uint16(rapid.IntRange(1, 4).Draw(r.T, "sport"))),
		spec.Port{Protocol: spec.TCP, Number: rapid.SampledFrom([]uint16{80, 443, 5222}).Draw(r.T, "port")},
	}
}

// redefine changes, adds or removes a service at the one address.
func (r *redefined) redefine() {
	name := rapid.SampledFrom([]string{"web", "web", "web", "app"}).Draw(r.T, "service")
	d := coordtest.Definition(name, rapid.SampledFrom([]int{4, 4, 7, 1, 16}).Draw(r.T, "buckets"))
	d.Hash = rapid.SampledFrom(hashmode.Modes()).Draw(r.T, "hash")
	d.Ports = rapid.SampledFrom([][]string{{"tcp/80"}, {"tcp/443"}, {"tcp/443", "tcp/80"}}).Draw(r.T, "ports")
	if name == "app" {
		d.Ports = []string{"tcp/5222"}
	}
	change := cluster.ServiceChange{Service: name, Definition: &d, Seed: 3}
	if have, ok := r.state().Services[name]; ok {
		change.Was = &have.Definition
		if rapid.IntRange(0, 2).Draw(r.T, "remove") == 0 {
			change.Definition = nil
		}
	}
	r.propose(cluster.Command{ChangeServices: &cluster.ChangeServices{Changes: []cluster.ServiceChange{change}}})
}

// define has an agent start whose config has a service more.
func (r *redefined) define() {
	name := rapid.SampledFrom([]string{"web", "app"}).Draw(r.T, "service")
	d := coordtest.Definition(name, 4)
	d.Ports = map[string][]string{"web": {"tcp/80"}, "app": {"tcp/5222"}}[name]
	r.propose(cluster.Command{Define: &cluster.Define{Definition: d, Seed: 7}})
}

// propose commits a command as a leader does.
func (r *redefined) propose(c cluster.Command) {
	c = plan.BesideOthers(r.state(), c)
	if plan.ComesBack(r.state(), c) {
		for _, node := range r.state().NodeNames() {
			if r.knows["a"][node].Applied < r.state().Index {
				return
			}
		}
	}
	r.apply(c)
}

// plan moves some buckets, those without an owner at the least.
func (r *redefined) plan() {
	st := r.state()
	var moves []cluster.Move
	for _, service := range st.ServiceNames() {
		for b, slot := range st.Services[service].Map.All() {
			if slot.Owner == "" || rapid.IntRange(0, 7).Draw(r.T, "move") == 0 {
				moves = append(moves, cluster.Move{Service: service, Buckets: fmt.Sprint(b), To: r.node()})
			}
		}
	}
	r.apply(cluster.Command{Assign: &cluster.Assign{Epoch: st.Epoch, Moves: moves}})
}

// catchUp has a node's kernel take in a newer map.
func (r *redefined) catchUp(node string) {
	held := r.kernels[node].Index
	var newer []*cluster.State
	for _, s := range r.states {
		if s.Index >= held {
			newer = append(newer, s)
		}
	}
	st := newer[len(newer)-1-rapid.IntRange(0, len(newer)-1).Draw(r.T, "behind")]
	r.take(node, st)
	r.knows[node][node] = r.knows[node][node].Max(r.level(node))
}

// take has a node's kernel take in a map.
func (r *redefined) take(node string, st *cluster.State) {
	r.kernels[node] = rulesOf(st, node, r.knows[node], r.kernels[node])
	if len(st.Services) == 0 { // the address is gone, and its flows with it
		maps.DeleteFunc(r.flows, func(_ packet, at string) bool { return at == node })
	}
}

// level is how far a node's kernel is.
func (r *redefined) level(node string) protocol.Progress {
	rs := r.kernels[node].Ruleset
	for _, s := range r.states {
		if s.Index == rs.Index {
			l := releasedBy(s, node, openedBy(rs))
			l.Applied = rs.Index
			return l
		}
	}
	return protocol.Progress{}
}

// endDrains reports those drains of a node that have no flow, by the rules
// that its kernel holds.
func (r *redefined) endDrains(node string) {
	rs := r.kernels[node]
	for _, s := range rs.Services {
		idle := s.Draining
		for p, at := range r.flows {
			if at == node && (len(s.Ports) == 0 || slices.Contains(s.Ports, p.port)) {
				idle = idle.Minus(hashmode.NewSet(s.Hash.Bucket(p.client, p.port.Number)))
			}
			if at == node && s.Name == rs.Services[0].Name { // it decides about ports of no service
				idle = idle.Minus(hashmode.NewSet(s.Hash.SourceOnly().Bucket(p.client, p.port.Number)))
			}
		}
		if _, there := r.state().Services[s.Name]; there && !idle.Empty() {
			// It may come late, and name buckets that there are no more.
			next, _ := r.state().Apply(r.state().Index+1, 1, cluster.Command{EndDrain: &cluster.EndDrain{
				Node: node, Service: s.Name, Buckets: idle.String(), Seen: r.level(node).Released,
			}})
			r.states = append(r.states, next)
		}
	}
}

// sendAll sends all packets that there are, but opens no flow.
func (r *redefined) sendAll() {
	for client := range byte(6) {
		for sport := range uint16(4) {
			for _, port := range []uint16{80, 443, 5222} {
				r.openersOf(packet{
					netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, 1 + client}), 1+sport),
					spec.Port{Protocol: spec.TCP, Number: port},
				})
			}
		}
	}
}

// send has a client send a packet that opens a flow, or belongs to one.
func (r *redefined) send(p packet) {
	opens := r.openersOf(p)
	if _, open := r.flows[p]; !open && len(opens) == 1 {
		r.flows[p] = opens[0]
	}
}

// openersOf returns the nodes that would open a flow, and checks I1 and I3.
func (r *redefined) openersOf(p packet) []string {
	var opens []string
	for _, node := range slices.Sorted(maps.Keys(r.kernels)) {
		role := roleFor(r.kernels[node], p)
		if role == Own || role == TakenOver {
			opens = append(opens, node)
		}
		at, open := r.flows[p]
		switch {
		case open && at == node && role == none:
			r.Fatalf("I3: %s drops its own flow %v: %+v", node, p, r.kernels[node])
		case open && at != node && role == Own:
			r.Fatalf("I3: %s resets the flow %v of %s", node, p, at)
		}
	}
	if len(opens) > 1 {
		r.Fatalf("I1: %v open flows for %v", opens, p)
	}
	return opens
}

// Services of an address change in any way, and nodes learn of it late. A packet never has two
// nodes that open flows (I1), and a flow keeps its node (I3).
func TestRedefinitionsBreakNoFlowAndDoubleNone(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := &redefined{T: t, kernels: map[string]rules{}, knows: map[string]protocol.ProgressOfAll{}, flows: map[packet]string{}}
		r.states = []*cluster.State{cluster.NewState()}
		for _, n := range []string{"a", "b", "c"} {
			r.kernels[n], r.knows[n] = rules{}, protocol.ProgressOfAll{}
			r.apply(cluster.Command{Join: &cluster.Join{Name: n, ServerID: "id-" + n, Listen: n, Weight: 1}})
		}
		r.apply(cluster.Command{Define: &cluster.Define{Definition: coordtest.Definition("web", 4), Seed: 7}})
		r.plan()
		for range rapid.IntRange(1, 120).Draw(t, "steps") {
			switch rapid.IntRange(-1, 9).Draw(t, "what") {
			case -1:
				r.define()
			case 0:
				r.redefine()
			case 1:
				r.plan()
			case 2:
				r.endDrains(r.node())
			case 3, 4:
				r.catchUp(r.node())
				r.sendAll()
			case 5, 6:
				to, of := r.node(), r.node()
				r.knows[to][of] = r.knows[to][of].Max(r.level(of))
			case 7:
				delete(r.flows, r.packet())
			default:
				r.send(r.packet())
			}
		}
		// In the end all nodes know everything, and no bucket waits.
		for range 3 {
			for _, n := range []string{"a", "b", "c"} {
				r.take(n, r.state())
				for _, m := range []string{"a", "b", "c"} {
					r.knows[m][n] = r.knows[m][n].Max(r.level(n))
				}
			}
		}
		for p, at := range r.flows {
			r.send(p)
			if got := roleFor(r.kernels[at], p); got == TakingOver {
				t.Fatalf("%s waits for ever for the bucket of %v", at, p)
			}
		}
	})
}

// A packet that the kernel has accepted may now be another service's. So the release is told only
// after a barrier (P24).
func TestAServiceThatComesBesideAnotherNeedsABarrier(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Define("web", 4)
	h.Pin("0-3", "a")
	before := openBuckets{index: h.State.Index, open: map[string]hashmode.Set{"web": hashmode.NewSet(0, 1, 2, 3)}}
	h.Must(plan.BesideOthers(h.State, cluster.Command{Define: &cluster.Define{Definition: coordtest.Definition("mail", 2), Seed: 7}}))
	after := before
	after.index = h.State.Index
	if !before.outdated(h.State) || after.outdated(h.State) || (openBuckets{}).outdated(h.State) {
		t.Errorf("outdated: %v before, %v after, %v with an empty kernel", before.outdated(h.State), after.outdated(h.State), (openBuckets{}).outdated(h.State))
	}
}
