// Package gate drops frames of other nodes' clients before the kernel makes packets of them. An XDP
// program on the interface does that, for a tenth of what the rules take.
//
// The rules stay the judge. The program drops only what they would drop as foreign, and lets pass all
// that it does not understand: fragments, options, ICMP, other ports, other MACs. A bucket opens here
// before it opens in the rules, and closes after that. So the two need not agree at one moment.
//
// A program outlives the agent, because some network cards lose their link when one comes or goes. The
// next agent replaces it.
package gate

import (
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/vishvananda/netlink"

	"earshot/hashmode"
	"earshot/nft/conn"
	"earshot/nft/spec"
)

// Gates are the gates in one network namespace. Their methods may be called from several goroutines.
type Gates struct {
	log   *slog.Logger
	ns    *conn.Namespace
	links *netlink.Handle

	state atomic.Pointer[state] // as of the last Fit

	mu     sync.Mutex // guards what follows
	wanted bool
	gates  map[string]*gate  // by interface
	failed map[string]error  // why an interface has none
	gone   map[string]uint64 // frames that earlier gates have dropped, by service
}

// New returns the gates of a namespace. No interface gets one until somebody wants them.
func New(log *slog.Logger, ns *conn.Namespace, links *netlink.Handle) *Gates {
	return &Gates{log: log, ns: ns, links: links, gates: map[string]*gate{}, gone: map[string]uint64{}}
}

// Want says that interfaces are to have gates. Call it before the first Fit.
func (g *Gates) Want() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.wanted = true
}

// Fit gives each interface the gate for its services, and removes gates that nobody wants. A new one
// lets everything pass until Follow has had its rules written.
//
// noted are programs that an earlier process may have left. note stores the list for later processes.
func (g *Gates) Fit(services []spec.Service, noted []uint32, note func([]uint32) error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.wanted {
		services = nil
	}
	if len(services) == 0 && len(noted) == 0 {
		return
	}
	before := g.failed
	g.failed = map[string]error{}
	if err := g.fit(byInterface(services), noted, note); err != nil {
		g.failed["all interfaces"] = err
	}
	g.setState()
	for _, ifname := range slices.Sorted(maps.Keys(g.failed)) {
		if err := g.failed[ifname]; before[ifname] == nil || before[ifname].Error() != err.Error() {
			g.log.Warn("cannot use XDP on "+ifname+": filtering other nodes' traffic takes more CPU time", "interface", ifname, "error", err)
		}
	}
}

func (g *Gates) fit(wanted map[string][]spec.Service, noted []uint32, note func([]uint32) error) error {
	attachments, err := g.attachments(wanted, noted)
	if err != nil {
		return err
	}
	next := map[string]*gate{}
	programs := []uint32(nil)
	for _, p := range attachments {
		made, err := g.gateFor(p)
		if err != nil {
			g.failed[p.name] = err
		}
		if p.ours {
			programs = append(programs, p.program)
		}
		if made != nil {
			next[p.name] = made
			programs = append(programs, made.id)
		}
	}
	slices.Sort(programs)
	// Whoever comes after a crash has to know what is on an interface, so it is noted first.
	err = note(slices.Compact(programs))
	for _, p := range attachments {
		made, failed := next[p.name], err
		if failed == nil {
			failed = g.put(p, made)
		}
		if failed != nil {
			g.failed[p.name] = failed
			delete(next, p.name)
			if made != nil && made != g.gates[p.name] {
				made.close()
			}
		}
	}
	for ifname, old := range g.gates {
		if next[ifname] != old {
			old.rest()
			old.dropped(g.gone)
			old.close()
		}
	}
	g.gates = next
	return nil
}

// gateFor returns the gate for an interface, or nil if it is to have none.
func (g *Gates) gateFor(p attachment) (*gate, error) {
	old := g.gates[p.name]
	switch {
	case len(p.services) == 0:
		return nil, nil
	case old != nil && old.id == p.program && old.structure == structure(p.services):
		return old, nil
	case p.program != 0 && !p.ours:
		return nil, p.taken()
	}
	return newGate(p.services)
}

// Follow runs write, which brings services into the rules. The gates let pass what either the old or the new rules may
// let in.
func (g *Gates) Follow(services []spec.Service, write func() error) error {
	g.each(services, func(gate *gate, heard, successor []hashmode.Set) {
		for i := range heard {
			heard[i] = heard[i].Union(gate.heard[i])
		}
		gate.hear(heard, successor)
	})
	if err := write(); err != nil {
		return err
	}
	g.each(services, func(gate *gate, heard, successor []hashmode.Set) {
		gate.hear(heard, successor)
		gate.work()
	})
	return nil
}

// each calls f with the gates of some services, each service's buckets that are not foreign, and the buckets in which
// this node is the successor (K1). A gate that was made for other services lets everything pass.
func (g *Gates) each(services []spec.Service, f func(gate *gate, heard, successor []hashmode.Set)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.gates) == 0 {
		return
	}
	wanted := byInterface(services)
	for ifname, gate := range g.gates {
		if gate.structure != structure(wanted[ifname]) {
			gate.rest()
			continue
		}
		var heard, successor []hashmode.Set
		for _, s := range wanted[ifname] {
			heard, successor = append(heard, s.Concerned()), append(successor, s.Successor)
		}
		f(gate, heard, successor)
	}
}

// Renew says that the agent is there. Call it more often than patience.
func (g *Gates) Renew() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, gate := range g.gates {
		if gate.works {
			gate.work()
		}
	}
}

// Dropped returns how many frames the gates have dropped, by service.
func (g *Gates) Dropped() map[string]uint64 {
	g.mu.Lock()
	defer g.mu.Unlock()
	sums := maps.Clone(g.gone)
	for _, gate := range g.gates {
		gate.dropped(sums)
	}
	return sums
}

// Flush removes all gates, and returns in words what it removed.
func (g *Gates) Flush(noted []uint32) (removed []string, err error) {
	attachments, err := g.attachments(nil, noted)
	if err != nil {
		return nil, err
	}
	for _, p := range attachments {
		if err := g.put(p, nil); err != nil {
			return removed, fmt.Errorf("remove the XDP program on %s: %w", p.name, err)
		}
		removed = append(removed, "XDP program on "+p.name)
	}
	return removed, nil
}

// Close lets go of the gates. They stay on their interfaces.
func (g *Gates) Close() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, gate := range g.gates {
		gate.close()
	}
	g.gates = nil
}

// byInterface sorts services by interface and name.
func byInterface(services []spec.Service) map[string][]spec.Service {
	all := map[string][]spec.Service{}
	for _, s := range services {
		all[s.Interface] = append(all[s.Interface], s)
	}
	for _, some := range all {
		slices.SortFunc(some, func(a, b spec.Service) int { return strings.Compare(a.Name, b.Name) })
	}
	return all
}

// State reports whether there is a gate, and why a gate is missing on interfaces that should have one. It waits for no
// lock, because the kernel may take a second to list interfaces.
func (g *Gates) State() (works bool, problem error) {
	if s := g.state.Load(); s != nil {
		return s.works, s.problem
	}
	return false, nil
}

type state struct {
	works   bool
	problem error
}

// setState is called with the lock.
func (g *Gates) setState() {
	var all []string
	for _, ifname := range slices.Sorted(maps.Keys(g.failed)) {
		all = append(all, fmt.Sprintf("%s: %v", ifname, g.failed[ifname]))
	}
	s := state{works: len(g.gates) > 0}
	if len(all) > 0 {
		s.problem = errors.New(strings.Join(all, "; "))
	}
	g.state.Store(&s)
}
