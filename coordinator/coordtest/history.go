// Package coordtest has the models that the tests of package coordinator and its parts share: a
// replicated state, a store, a kernel and a network without any node.
package coordtest

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"time"

	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// Term is the term in which a new History begins.
const Term = 3

// History is a replicated state, and commits commands as a leader would.
type History struct {
	State *cluster.State
	Term  uint64
	T     Failer
}

// Failer is a test, or a step of a property test.
type Failer interface {
	Fatalf(format string, args ...any)
}

// NewHistory returns an empty state.
func NewHistory(t Failer) *History {
	return &History{State: cluster.NewState(), Term: Term, T: t}
}

// ShorterLease returns the state of nodes a and b, of which b has a lease of 300 ms.
func ShorterLease(t Failer) *History {
	h := NewHistory(t)
	for _, n := range []string{"a", "b"} {
		h.Join(n, 1)
	}
	h.Define("web", 4)
	h.Replan()
	h.Must(cluster.Command{NodeSettings: &cluster.NodeSettings{Node: "b", ServerID: "id-b", Weight: 1, Lease: 300 * time.Millisecond}})
	return h
}

// Apply commits a command and returns its error.
func (h *History) Apply(c cluster.Command) error {
	next, err := h.State.Apply(h.State.Index+1, h.Term, c)
	h.State = next
	return err
}

// Must commits a command that has to work.
func (h *History) Must(c cluster.Command) {
	if err := h.Apply(c); err != nil {
		h.T.Fatalf("apply %+v: %v", c, err)
	}
}

// Join has a node join the cluster.
func (h *History) Join(name string, weight int) {
	h.Must(cluster.Command{Join: &cluster.Join{Name: name, ServerID: "id-" + name, Listen: name + ":7440", Weight: weight}})
}

// Define adds a service.
func (h *History) Define(name string, buckets int) {
	h.Must(cluster.Command{Define: &cluster.Define{Seed: 7, Definition: Definition(name, buckets)}})
}

// Change has an existing service defined in another way.
func (h *History) Change(service string, change func(*cluster.Definition)) {
	was := h.State.Services[service].Definition
	now := was
	change(&now)
	h.Must(cluster.Command{ChangeServices: &cluster.ChangeServices{Changes: []cluster.ServiceChange{
		{Service: service, Was: &was, Definition: &now},
	}}})
}

// Pin moves buckets of the service web by hand.
func (h *History) Pin(buckets, node string) {
	h.Must(cluster.Command{Pin: &cluster.Pin{Service: "web", Buckets: buckets, Node: node}})
}

// Die has a node declared dead.
func (h *History) Die(name string) {
	h.Must(cluster.Command{NodeDead: &cluster.NodeDead{
		Node: name, Term: h.Term, Epoch: h.State.Epoch, Moves: plan.AfterDeath(h.State, name),
	}})
}

// Formed ends the forming of the cluster.
func (h *History) Formed() { h.Must(cluster.Command{Formed: &cluster.Formed{Term: h.Term}}) }

// Counts is how many buckets of a service each node owns.
func (h *History) Counts(service string) map[string]int {
	n := map[string]int{}
	for _, slot := range h.State.Services[service].Map.All() {
		n[slot.Owner]++
	}
	return n
}

// Replan plans as the leader does, and commits the plan.
func (h *History) Replan() []cluster.Move {
	moves := plan.Plan(h.State, nil, plan.MoveBudget{Even: true})
	if len(moves) > 0 {
		h.Must(cluster.Command{Assign: &cluster.Assign{Epoch: h.State.Epoch, Moves: moves}})
	}
	return moves
}

// Definition is a service of 192.0.2.20, with a port of its own.
func Definition(name string, buckets int) cluster.Definition {
	return cluster.Definition{
		Name: name, Address: netip.MustParsePrefix("192.0.2.20/24"), Interface: "eth1",
		Hash: hashmode.SourceIP, Ports: []string{"tcp/" + fmt.Sprint(len(name))}, Buckets: buckets,
		MAC: "01:00:5e:00:02:14", MACMode: "multicast", Drain: time.Minute, OnFail: "drain", QuorumLoss: "fence",
	}
}

// MapOf returns the map with these slots.
func MapOf(slots ...cluster.Slot) (m cluster.Map) {
	type run struct {
		Count int `json:"n"`
		cluster.Slot
	}
	var runs []run
	for _, slot := range slots {
		runs = append(runs, run{1, slot})
	}
	data, err := json.Marshal(runs)
	if err == nil && len(runs) > 0 {
		err = json.Unmarshal(data, &m)
	}
	if err != nil {
		panic(err) // the test has slots that no cluster can have
	}
	return m
}

// Released is the news that nodes have released all up to a map: name, map, ….
func Released(said ...any) protocol.ProgressOfAll {
	known := protocol.ProgressOfAll{}
	for i := 0; i < len(said); i += 2 {
		index := uint64(said[i+1].(int))
		known[said[i].(string)] = protocol.Progress{Applied: index, Released: index}
	}
	return known
}
