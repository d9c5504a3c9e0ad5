package machine

import (
	"fmt"
	"sync"
	"time"

	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// A node's load is uneven if it has had unevenFrom times its share of new connections for unevenFor. With fewer than
// leastRate a second, that is chance, and harms nobody.
const (
	unevenFrom = 1.5
	unevenFor  = 2 * time.Minute
	leastRate  = 10
)

// unevenLoad remembers the busiest node of each service.
type unevenLoad struct {
	mu      sync.Mutex
	busiest map[string]busiest
}

type busiest struct {
	node  string
	times float64 // its share
	since time.Time
}

func (u *unevenLoad) note(now time.Time, st *cluster.State, news protocol.TrafficNews) {
	u.mu.Lock()
	defer u.mu.Unlock()
	before := u.busiest
	u.busiest = map[string]busiest{}
	for name, v := range st.Services {
		was := before[name]
		b := busiestOf(st, v, news, was.node)
		b.since = now
		if was.node != "" { // one calm moment does not end it
			b.times, b.since = (b.times+3*was.times)/4, was.since
		}
		if b.node != "" && b.times >= unevenFrom {
			u.busiest[name] = b
		}
	}
}

// busiestOf compares each node's connections with its part of the buckets, or of the weights if that is more: pins and
// weights are the operator's wish, and balance: load takes buckets from a busy node. If watched names a node, only that node counts.
func busiestOf(st *cluster.State, v cluster.Service, news protocol.TrafficNews, watched string) (b busiest) {
	total, weights := 0.0, 0
	for _, n := range news {
		total += n.Connections[v.Name]
	}
	if total < leastRate || v.OneActive() {
		return b
	}
	nodes, owned := st.Eligible(v.Name), map[string]int{}
	for name := range nodes {
		weights += st.Nodes[name].Weight
	}
	for run := range v.Map.Runs() {
		owned[run.Owner] += int(run.Last) - int(run.First) + 1
	}
	for name := range nodes {
		share := max(float64(owned[name])/float64(max(v.Map.Len(), 1)), float64(st.Nodes[name].Weight)/float64(max(weights, 1)))
		if times := news[name].Connections[v.Name] / total / share; share > 0 && times > b.times && (watched == "" || name == watched) {
			b = busiest{node: name, times: times}
		}
	}
	return b
}

// Uneven is the status's note about a service's load, or "".
func (t *Traffic) Uneven(service string) string {
	return t.uneven.text(time.Now(), t.State().Services[service])
}

func (u *unevenLoad) text(now time.Time, v cluster.Service) string {
	u.mu.Lock()
	defer u.mu.Unlock()
	b, found := u.busiest[v.Name]
	if !found || now.Sub(b.since) < unevenFor {
		return ""
	}
	text := fmt.Sprintf("%s has had %.1f times its share of new connections for %.0f minutes", b.node, b.times, now.Sub(b.since).Minutes())
	if v.MoveWhen != "" { // its sessions need one node, and the key rules out balance: load
		return text
	}
	if v.Hash != hashmode.SourceIPSourcePort && v.Hash != hashmode.SourceIPSourcePortDestPort {
		text += fmt.Sprintf(". If a client may use several nodes: `earshot service set %s hash=%s`", v.Name, hashmode.SourceIPSourcePort)
	}
	if v.Balance != cluster.BalanceLoad {
		text += fmt.Sprintf(". To balance by load instead: `earshot service set %s balance=load`", v.Name)
	}
	return text
}
