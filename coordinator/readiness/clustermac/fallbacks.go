package clustermac

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/internal/jsonfile"
	"earshot/raftstore/cluster"
)

// Path is where an agent takes in the fallbacks that another one knows.
const Path = "/v1/fallbacks"

// fallbacksFile is in the data directory. A release that lacks it ignores it.
const fallbacksFile = "fallbacks.json"

// A Fallback is a change to unicast that the cluster has made by itself.
type Fallback struct {
	Address netip.Addr `json:"address"`
	Was     string     `json:"was"` // the mode before
	Cause   string     `json:"cause"`
	// Since is the address's cluster.Relay.Since. It is 0 until the change is in effect.
	Since uint64 `json:"since,omitempty"`
	// Seen: an operator has cleared the warning.
	Seen bool `json:"seen,omitempty"`

	learned time.Time
}

const (
	// commitTime is how long a fallback is remembered whose change does not come.
	commitTime = 15 * time.Second
	// tellTime limits a call, and tellAgain is the pause after one that has failed.
	tellTime, tellAgain = time.Second, 5 * time.Second
)

func wantsUnicast(there []cluster.Service) bool {
	return slices.ContainsFunc(there, func(v cluster.Service) bool { return v.MACMode == cluster.MACModeUnicast && !v.OneActive() })
}

// holds reports whether the address's services still have their mode from this fallback.
func (f Fallback) holds(there []cluster.Service) bool {
	return wantsUnicast(there) && (f.Since == 0 || f.Since == there[0].Relay.Since)
}

// after returns the fallback as it is in a state, and whether it is still of use.
func (f Fallback) after(now time.Time, index uint64, there []cluster.Service) (_ Fallback, keep bool) {
	switch {
	case f.holds(there) && there[0].Relay.Unicast:
		f.Since = there[0].Relay.Since
		return f, true
	case f.Since == 0:
		return f, f.holds(there) || now.Sub(f.learned) < commitTime
	}
	return f, index < f.Since // a node that starts applies old states first
}

// Store is the replicated state.
type Store interface {
	State() *cluster.State
	Changed() (changed <-chan struct{}, cancel func())
}

// Fallbacks are those that this node knows of (U13).
type Fallbacks struct {
	node    string
	path    string // empty for an agent without a data directory
	peers   protocol.Peers
	log     *slog.Logger
	changed chan struct{}

	mu    sync.Mutex
	known map[netip.Addr]Fallback // replaced as a whole
	// current are the known fallbacks that hold in a state.
	current []Fallback
	state   *cluster.State
}

// Open reads the node's file. Without it, the node learns the fallbacks from its peers.
func Open(node, dataDir string, peers protocol.Peers, log *slog.Logger) *Fallbacks {
	f := &Fallbacks{node: node, peers: peers, log: log, changed: make(chan struct{}, 1)}
	if dataDir != "" {
		f.path = filepath.Join(dataDir, fallbacksFile)
		f.known, _ = jsonfile.Read[map[netip.Addr]Fallback](f.path)
	}
	return f
}

// update changes the known fallbacks.
func (f *Fallbacks) update(change func(map[netip.Addr]Fallback)) {
	f.mu.Lock()
	defer f.mu.Unlock()
	next := map[netip.Addr]Fallback{}
	maps.Copy(next, f.known)
	change(next)
	if !maps.Equal(next, f.known) {
		f.known, f.state = next, nil
		protocol.Signal(f.changed)
	}
}

// Learn implements Path. Of two fallbacks of one address, the later one counts.
func (f *Fallbacks) Learn(_ context.Context, news []Fallback) (struct{}, error) {
	f.update(func(known map[netip.Addr]Fallback) {
		for _, n := range news {
			have, knows := known[n.Address]
			switch {
			case !knows, n.Since > have.Since && have.Since > 0:
				n.learned = time.Now()
				known[n.Address] = n
			case n.Since == have.Since && n.Seen:
				have.Seen = true
				known[n.Address] = have
			}
		}
	})
	return struct{}{}, nil
}

// announce tells all nodes of changes that are about to be committed, so that none takes them for an operator's.
func (f *Fallbacks) announce(ctx context.Context, st *cluster.State, changes []Fallback) {
	_, _ = f.Learn(ctx, changes) // it cannot fail
	f.tell(ctx, f.others(st), changes)
}

func (f *Fallbacks) others(st *cluster.State) []cluster.Node {
	return slices.DeleteFunc(slices.Collect(maps.Values(st.Nodes)), func(n cluster.Node) bool { return n.Name == f.node || n.Failed })
}

// tell returns the nodes that have not taken the news.
func (f *Fallbacks) tell(ctx context.Context, nodes []cluster.Node, news []Fallback) (left []cluster.Node) {
	ctx, cancel := context.WithTimeout(ctx, tellTime)
	defer cancel()
	failed := make([]bool, len(nodes))
	var calls sync.WaitGroup
	for i, n := range nodes {
		calls.Go(func() { failed[i] = f.peers.Call(ctx, n.Listen, Path, news, &struct{}{}) != nil })
	}
	calls.Wait()
	for i, n := range nodes {
		if failed[i] {
			left = append(left, n)
		}
	}
	return left
}

// Run follows the state, and keeps the file and the peers up to date, until ctx ends.
func (f *Fallbacks) Run(ctx context.Context, store Store) error {
	changed, cancel := store.Changed()
	defer cancel()
	told := map[string]string{} // by node: what it has taken since it last returned
	for unsaved := false; ; {
		st := store.State()
		var again <-chan time.Time
		if known := f.follow(st); len(known) > 0 || unsaved {
			if unsaved {
				f.save(known)
			}
			unsaved = false
			if !f.tellNews(ctx, st, told) || len(f.in(st)) < len(known) {
				again = time.After(tellAgain)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-f.changed:
			unsaved = true
		case <-changed:
		case <-again:
		}
	}
}

// follow drops the fallbacks that a state has ended, and returns the others.
func (f *Fallbacks) follow(st *cluster.State) (left map[netip.Addr]Fallback) {
	f.update(func(known map[netip.Addr]Fallback) {
		left = known
		if len(known) == 0 {
			return
		}
		addresses := st.Addresses()
		for address, before := range known {
			if after, keep := before.after(time.Now(), st.Index, addresses[address]); keep {
				known[address] = after
			} else {
				delete(known, address)
			}
		}
	})
	return left
}

// tellNews reports whether all living nodes have the fallbacks that hold.
func (f *Fallbacks) tellNews(ctx context.Context, st *cluster.State, told map[string]string) (done bool) {
	news := f.in(st)
	text := func(n cluster.Node) string { return fmt.Sprint(n.ServerID, n.Changed, n.RestartProcess, news) }
	due := slices.DeleteFunc(f.others(st), func(n cluster.Node) bool { return len(news) == 0 || told[n.Name] == text(n) })
	for _, n := range due {
		told[n.Name] = text(n)
	}
	left := f.tell(ctx, due, news)
	for _, n := range left {
		delete(told, n.Name)
	}
	return len(left) == 0
}

func (f *Fallbacks) save(known map[netip.Addr]Fallback) {
	if f.path == "" {
		return
	}
	if err := jsonfile.Write(f.path, known); err != nil {
		f.log.Warn("cannot save the fallbacks to unicast: after a restart, this node has them from its peers", "error", err)
	}
}

// in returns the fallbacks that hold in a state, by address.
func (f *Fallbacks) in(st *cluster.State) []Fallback {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.known) == 0 {
		return nil
	}
	if f.state == st {
		return f.current
	}
	f.state, f.current = st, nil
	addresses := st.Addresses()
	for _, address := range slices.SortedFunc(maps.Keys(f.known), netip.Addr.Compare) {
		if f.known[address].holds(addresses[address]) {
			f.current = append(f.current, f.known[address])
		}
	}
	return f.current
}

// Addresses are those that have their mode in a state from a fallback.
func (f *Fallbacks) Addresses(st *cluster.State) (all []netip.Addr) {
	for _, one := range f.in(st) {
		all = append(all, one.Address)
	}
	return all
}

// Clear ends the warnings, on all nodes.
func (f *Fallbacks) Clear() {
	f.update(func(known map[netip.Addr]Fallback) {
		for address, one := range known {
			one.Seen = true
			known[address] = one
		}
	})
}

// Warnings name the fallbacks that no operator has seen.
func (f *Fallbacks) Warnings(st *cluster.State) (all []warning.Warning) {
	for _, one := range f.in(st) {
		if !one.Seen && len(all) < mostWarnings {
			service := serviceAt(st, one.Address)
			all = append(all, warning.UnicastFallback.Of(one.Address.String(),
				"the cluster has changed %s to mac_mode: unicast, because %s; after a repair, go back with `earshot service set %[1]s mac_mode=%[3]s`",
				service, one.Cause, one.Was))
		}
	}
	return all
}
