package handoff

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/leader/plan"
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

// redefinitionModel is a cluster of living nodes whose services change all the time:
// maps reach kernels late, and news of that later.
type redefinitionModel struct {
	*rapid.T
	states  []*cluster.State
	kernels map[string]rules
	knows   map[string]protocol.ProgressOfAll // what each node knows of all
	flows   map[packet]string                 // open, and at which node
}

func (m *redefinitionModel) state() *cluster.State { return m.states[len(m.states)-1] }

func (m *redefinitionModel) apply(c cluster.Command) {
	next, err := m.state().Apply(m.state().Index+1, 1, c)
	if err != nil && c.ChangeServices == nil && c.Define == nil {
		m.Fatalf("%+v: %v", c, err)
	}
	m.states = append(m.states, next)
}

func (m *redefinitionModel) node() string {
	return rapid.SampledFrom([]string{"a", "b", "c"}).Draw(m.T, "node")
}

func (m *redefinitionModel) packet() packet {
	addr := netip.AddrFrom4([4]byte{10, 0, 0, byte(rapid.IntRange(1, 6).Draw(m.T, "client"))})
	return packet{
		netip.AddrPortFrom(addr, uint16(rapid.IntRange(1, 4).Draw(m.T, "sport"))),
		spec.Port{Protocol: spec.TCP, Number: rapid.SampledFrom([]uint16{80, 443, 5222}).Draw(m.T, "port")},
	}
}

// redefine changes, adds or removes a service at the one address.
func (m *redefinitionModel) redefine() {
	name := rapid.SampledFrom([]string{"web", "web", "web", "app"}).Draw(m.T, "service")
	d := coordtest.Definition(name, rapid.SampledFrom([]int{4, 4, 7, 1, 16}).Draw(m.T, "buckets"))
	d.Hash = rapid.SampledFrom(hashmode.Modes()).Draw(m.T, "hash")
	d.Ports = rapid.SampledFrom([][]string{{"tcp/80"}, {"tcp/443"}, {"tcp/443", "tcp/80"}}).Draw(m.T, "ports")
	if name == "app" {
		d.Ports = []string{"tcp/5222"}
	}
	change := cluster.ServiceChange{Service: name, Definition: &d, Seed: 3}
	if have, ok := m.state().Services[name]; ok {
		change.Was = &have.Definition
		if rapid.IntRange(0, 2).Draw(m.T, "remove") == 0 {
			change.Definition = nil
		}
	}
	m.propose(cluster.Command{ChangeServices: &cluster.ChangeServices{Changes: []cluster.ServiceChange{change}}})
}

// define has an agent start whose config has a service more.
func (m *redefinitionModel) define() {
	name := rapid.SampledFrom([]string{"web", "app"}).Draw(m.T, "service")
	d := coordtest.Definition(name, 4)
	d.Ports = map[string][]string{"web": {"tcp/80"}, "app": {"tcp/5222"}}[name]
	m.propose(cluster.Command{Define: &cluster.Define{Definition: d, Seed: 7}})
}

// propose commits a command as a leader does.
func (m *redefinitionModel) propose(c cluster.Command) {
	c = plan.BesideOthers(m.state(), c)
	if plan.ComesBack(m.state(), c) {
		for _, node := range m.state().NodeNames() {
			if m.knows["a"][node].Applied < m.state().Index {
				return
			}
		}
	}
	m.apply(c)
}

// plan moves some buckets, those without an owner at the least.
func (m *redefinitionModel) plan() {
	st := m.state()
	var moves []cluster.Move
	for _, service := range st.ServiceNames() {
		for b, slot := range st.Services[service].Map.All() {
			if slot.Owner == "" || rapid.IntRange(0, 7).Draw(m.T, "move") == 0 {
				moves = append(moves, cluster.Move{Service: service, Buckets: fmt.Sprint(b), To: m.node()})
			}
		}
	}
	m.apply(cluster.Command{Assign: &cluster.Assign{Epoch: st.Epoch, Moves: moves}})
}

// catchUp has a node's kernel take in a newer map.
func (m *redefinitionModel) catchUp(node string) {
	held := m.kernels[node].Index
	var newer []*cluster.State
	for _, s := range m.states {
		if s.Index >= held {
			newer = append(newer, s)
		}
	}
	st := newer[len(newer)-1-rapid.IntRange(0, len(newer)-1).Draw(m.T, "behind")]
	m.take(node, st)
	m.knows[node][node] = m.knows[node][node].Max(m.level(node))
}

// take has a node's kernel take in a map.
func (m *redefinitionModel) take(node string, st *cluster.State) {
	m.kernels[node] = rulesOf(st, node, m.knows[node], m.kernels[node])
	if len(st.Services) == 0 { // the address is gone, and its flows with it
		maps.DeleteFunc(m.flows, func(_ packet, at string) bool { return at == node })
	}
}

// level is how far a node's kernel is.
func (m *redefinitionModel) level(node string) protocol.Progress {
	rs := m.kernels[node].Ruleset
	for _, s := range m.states {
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
func (m *redefinitionModel) endDrains(node string) {
	rs := m.kernels[node]
	for _, s := range rs.Services {
		idle := s.Draining
		for p, at := range m.flows {
			if at == node && (len(s.Ports) == 0 || slices.Contains(s.Ports, p.port)) {
				idle = idle.Minus(hashmode.NewSet(s.Hash.Bucket(p.client, p.port.Number)))
			}
			if at == node && s.Name == rs.Services[0].Name { // it decides about ports of no service
				idle = idle.Minus(hashmode.NewSet(s.Hash.SourceOnly().Bucket(p.client, p.port.Number)))
			}
		}
		if _, there := m.state().Services[s.Name]; there && !idle.Empty() {
			// It may come late, and name buckets that there are no more.
			next, _ := m.state().Apply(m.state().Index+1, 1, cluster.Command{EndDrain: &cluster.EndDrain{
				Node: node, Service: s.Name, Buckets: idle.String(), Seen: m.level(node).Released,
			}})
			m.states = append(m.states, next)
		}
	}
}

// sendAll sends all packets that there are, but opens no flow.
func (m *redefinitionModel) sendAll() {
	for client := range byte(6) {
		for sport := range uint16(4) {
			for _, port := range []uint16{80, 443, 5222} {
				m.openersOf(packet{
					netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, 1 + client}), 1+sport),
					spec.Port{Protocol: spec.TCP, Number: port},
				})
			}
		}
	}
}

// send has a client send a packet that opens a flow, or belongs to one.
func (m *redefinitionModel) send(p packet) {
	opens := m.openersOf(p)
	if _, open := m.flows[p]; !open && len(opens) == 1 {
		m.flows[p] = opens[0]
	}
}

// openersOf returns the nodes that would open a flow, and checks I1 and I3.
func (m *redefinitionModel) openersOf(p packet) []string {
	var opens []string
	for _, node := range slices.Sorted(maps.Keys(m.kernels)) {
		role := roleFor(m.kernels[node], p)
		if role == Own || role == TakenOver {
			opens = append(opens, node)
		}
		at, open := m.flows[p]
		switch {
		case open && at == node && role == none:
			m.Fatalf("I3: %s drops its own flow %v: %+v", node, p, m.kernels[node])
		case open && at != node && role == Own:
			m.Fatalf("I3: %s resets the flow %v of %s", node, p, at)
		}
	}
	if len(opens) > 1 {
		m.Fatalf("I1: %v open flows for %v", opens, p)
	}
	return opens
}

// Services of an address change in any way, and nodes learn of it late. A packet never has two
// nodes that open flows (I1), and a flow keeps its node (I3).
func TestRedefinitionsBreakNoFlowAndDoubleNone(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &redefinitionModel{T: t, kernels: map[string]rules{}, knows: map[string]protocol.ProgressOfAll{}, flows: map[packet]string{}}
		m.states = []*cluster.State{cluster.NewState()}
		for _, n := range []string{"a", "b", "c"} {
			m.kernels[n], m.knows[n] = rules{}, protocol.ProgressOfAll{}
			m.apply(cluster.Command{Join: &cluster.Join{Name: n, ServerID: "id-" + n, Listen: n, Weight: 1}})
		}
		m.apply(cluster.Command{Define: &cluster.Define{Definition: coordtest.Definition("web", 4), Seed: 7}})
		m.plan()
		for range rapid.IntRange(1, 120).Draw(t, "steps") {
			switch rapid.IntRange(-1, 9).Draw(t, "what") {
			case -1:
				m.define()
			case 0:
				m.redefine()
			case 1:
				m.plan()
			case 2:
				m.endDrains(m.node())
			case 3, 4:
				m.catchUp(m.node())
				m.sendAll()
			case 5, 6:
				to, of := m.node(), m.node()
				m.knows[to][of] = m.knows[to][of].Max(m.level(of))
			case 7:
				delete(m.flows, m.packet())
			default:
				m.send(m.packet())
			}
		}
		// In the end all nodes know everything, and no bucket waits.
		for range 3 {
			for _, n := range []string{"a", "b", "c"} {
				m.take(n, m.state())
				for _, other := range []string{"a", "b", "c"} {
					m.knows[other][n] = m.knows[other][n].Max(m.level(n))
				}
			}
		}
		for p, at := range m.flows {
			m.send(p)
			require.NotEqual(t, TakingOver, roleFor(m.kernels[at], p), "%s waits for ever for the bucket of %v", at, p)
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
