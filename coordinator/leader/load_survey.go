package leader

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"

	"earshot/coordinator/leader/plan"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// loadSurvey asks all nodes for the load of their buckets, while this node leads and a service is
// balanced by load.
type loadSurvey struct {
	node  string // this node's name
	own   Node
	store Store
	peers protocol.Peers
	log   *slog.Logger
	last  atomic.Pointer[survey]
}

// survey is the load of each bucket, by service, wherever its flows are.
type survey struct {
	number int // counts the surveys of this process
	term   uint64
	load   map[string][]float64
}

func (s *loadSurvey) run(ctx context.Context) error {
	for protocol.Pause(ctx, protocol.LoadRound) {
		s.ask(ctx)
	}
	return nil
}

// balancedByLoad names the services whose shares follow the load.
func balancedByLoad(st *cluster.State) []string {
	return slices.DeleteFunc(st.ServiceNames(), func(name string) bool {
		return st.Services[name].Balance != cluster.BalanceLoad
	})
}

// ask makes one survey. It counts only if all nodes reply that may have flows: a silent node would seem to have no
// load.
func (s *loadSurvey) ask(ctx context.Context) {
	st := s.store.State()
	lead := s.store.Leadership()
	services := balancedByLoad(st)
	if !lead.Self || len(services) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, protocol.LoadRound/2)
	defer cancel()
	nodes := slices.DeleteFunc(st.NodeNames(), func(name string) bool { return st.Nodes[name].Failed || st.Nodes[name].Witness })
	load := map[string][]float64{}
	for _, name := range services {
		load[name] = make([]float64, st.Services[name].Map.Len())
	}
	for _, reply := range protocol.AskAll(ctx, nodes, func(name string) (a protocol.LoadAnswer, err error) {
		if name == s.node {
			return s.own.Load()
		}
		err = s.peers.Call(ctx, st.Nodes[name].Listen, protocol.PathLoad, struct{}{}, &a)
		return a, err
	}) {
		if reply.Err != nil {
			s.log.Debug("load unknown", "node", reply.Node, "error", reply.Err)
			return
		}
		for service, buckets := range reply.Answer.Load {
			for b, l := range buckets {
				if int(b) < len(load[service]) && l > 0 {
					load[service][b] += l
				}
			}
		}
	}
	s.enter(lead.Term, load)
}

// enter stores the load, averaged with the previous survey of the same term.
func (s *loadSurvey) enter(term uint64, load map[string][]float64) {
	next := &survey{number: 1, term: term, load: load}
	if before := s.last.Load(); before != nil {
		next.number = before.number + 1
		for name, buckets := range load {
			old := before.load[name]
			if before.term != term || len(old) != len(buckets) {
				continue
			}
			for b := range buckets {
				buckets[b] = plan.Smooth(old[b], buckets[b])
			}
		}
	}
	s.last.Store(next)
}
