package sim

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// operator gives commands, one after the other, and remembers which ones were acknowledged (I5).
type operator struct {
	sim *simCluster

	mu    sync.Mutex
	wants map[string]*allowedValues // by what a command sets
	acks  int
	// forgetting has the nodes that were to be forgotten since the cluster was last at rest. What was
	// set for a node is forgotten with it.
	forgetting   map[string]bool
	flowsDropped map[string]bool // likewise, nodes that were told to drop their flows
	forgotten    map[string]bool // server ids of the nodes that are forgotten for certain
}

// allowedValues are what a value must be: the last acknowledged one, or one whose outcome is unknown.
type allowedValues struct {
	acked string
	maybe []string
}

func newOperator(sim *simCluster) *operator {
	return &operator{sim: sim, wants: map[string]*allowedValues{}, forgetting: map[string]bool{}, flowsDropped: map[string]bool{}, forgotten: map[string]bool{}}
}

// command gives one command. A careful operator leaves at least two nodes in, beside the one that may
// be about to fail.
func (o *operator) command(careful bool) {
	sim := o.sim
	leader := sim.leader()
	if leader == nil {
		return
	}
	nodes := sim.all()
	n := nodes[sim.faultRandom.below(len(nodes))]
	first := sim.faultRandom.below(webBuckets)
	last := min(first+sim.faultRandom.below(4), webBuckets-1)
	set := hashmode.Range(hashmode.Bucket(first), hashmode.Bucket(last))
	var cmd cluster.Command
	sets := map[string]string{}
	// I2 needs a node that can take the buckets, and one fault can cut off a whole minority.
	oneStays := sim.in() > 1+max(1, (len(nodes)-1)/2)
	switch kind := sim.faultRandom.below(10); {
	case kind < 3 && (!careful || oneStays) && sim.manager == "": // a manager would promote a node that is out
		cmd.SetOut = &cluster.SetOut{Node: n.name, Out: true, Cut: sim.faultRandom.chance(0.3)}
		sets["out "+n.name] = "true"
	case kind < 6:
		cmd.SetOut = &cluster.SetOut{Node: n.name}
		sets["out "+n.name] = "false"
	default:
		cmd.Pin = &cluster.Pin{Service: "web", Buckets: set.String()}
		if kind < 9 {
			cmd.Pin.Node = n.name
		}
		for b := range set.All() {
			sets[fmt.Sprint("pin ", b)] = cmd.Pin.Node
		}
	}
	o.propose(leader, cmd, sets)
}

// in counts the nodes that are in.
func (sim *simCluster) in() int {
	leader := sim.leader()
	if leader == nil {
		return 0
	}
	p := leader.running()
	if p == nil {
		return 0
	}
	count := 0
	for _, n := range p.store.State().Nodes {
		if !n.Out && !n.Witness {
			count++
		}
	}
	return count
}

// answering counts the nodes without the witnesses.
func (sim *simCluster) answering() int {
	return len(slices.DeleteFunc(slices.Clone(sim.all()), func(n *node) bool { return n.witness }))
}

// restore brings a node in again.
func (o *operator) restore(n *node) {
	if leader := o.sim.leader(); leader != nil {
		o.propose(leader, cluster.Command{SetOut: &cluster.SetOut{Node: n.name}}, map[string]string{"out " + n.name: "false"})
	}
}

func (o *operator) propose(leader *node, cmd cluster.Command, sets map[string]string) {
	p := leader.running()
	if p == nil || p.stopped() {
		return
	}
	o.sim.ports.disturb()
	if cmd.SetOut != nil && cmd.SetOut.Cut {
		o.mu.Lock()
		o.flowsDropped[cmd.SetOut.Node] = true
		o.mu.Unlock()
	}
	ctx, cancel := context.WithTimeout(context.Background(), 2*time.Second)
	defer cancel()
	index, err := p.store.Propose(ctx, cmd)
	if !p.alive() {
		err = cluster.ErrOutcomeUnknown // the answer was lost
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.sim.log.fault("operator: %v%v through %s: index %d, %v", wishOf(cmd), pinOf(cmd), leader.name, index, err)
	for what, value := range sets {
		want := o.wants[what]
		if want == nil {
			want = &allowedValues{acked: map[bool]string{true: "false", false: ""}[cmd.SetOut != nil]}
			o.wants[what] = want
		}
		switch {
		case err == nil:
			want.acked, want.maybe = value, nil // no earlier command can be applied later
			o.acks++
		case errors.Is(err, cluster.ErrOutcomeUnknown):
			want.maybe = append(want.maybe, value)
		}
	}
}

func wishOf(c cluster.Command) string {
	if c.SetOut == nil {
		return ""
	}
	return fmt.Sprintf("%+v", *c.SetOut)
}

func pinOf(c cluster.Command) string {
	if c.Pin == nil {
		return ""
	}
	return fmt.Sprintf("%+v", *c.Pin)
}

// findMismatch compares a state that all nodes have with the acknowledged commands.
func (o *operator) findMismatch(st *cluster.State) string {
	o.mu.Lock()
	defer o.mu.Unlock()
	for _, n := range o.sim.all() {
		if why := o.compare("out "+n.name, fmt.Sprint(st.Nodes[n.name].Out)); why != "" {
			return why
		}
		if o.forgotten[st.Nodes[n.name].ServerID] {
			return n.name + " is still a member, but its removal was acknowledged"
		}
	}
	for b, slot := range st.Services["web"].Map.All() {
		if why := o.compare(fmt.Sprint("pin ", b), slot.Pin); why != "" {
			return why
		}
	}
	clear(o.forgetting)
	clear(o.flowsDropped)
	return ""
}

func (o *operator) compare(what, is string) string {
	want := o.wants[what]
	if want == nil || want.acked == is {
		return ""
	}
	if o.mayBeForgotten(what, want) && (is == "" || is == "false") {
		o.sim.excuse(nodeForgotten)
		*want = allowedValues{acked: is}
		return ""
	}
	if o.sim.excusedIf(slices.Contains(want.maybe, is), outcomeUnknown) {
		return ""
	}
	return fmt.Sprintf("%s is %q, acknowledged was %q (unknown: %q)", what, is, want.acked, want.maybe)
}

// pinAll gives every bucket of one service to a node.
func (o *operator) pinAll(n *node) {
	leader := o.sim.leader()
	if leader == nil {
		return
	}
	sets := map[string]string{}
	for b := range webBuckets {
		sets[fmt.Sprint("pin ", b)] = n.name
	}
	o.propose(leader, cluster.Command{Pin: &cluster.Pin{
		Service: "web", Buckets: hashmode.Range(0, webBuckets-1).String(), Node: n.name,
	}}, sets)
}

// pin gives one bucket to a node, through another.
func (o *operator) pin(through *node, bucket int, to *node) {
	o.propose(through, cluster.Command{Pin: &cluster.Pin{
		Service: "web", Buckets: strconv.Itoa(bucket), Node: to.name,
	}}, map[string]string{fmt.Sprint("pin ", bucket): to.name})
}

// mayBeForgotten reports whether a value may be gone with a node that was forgotten.
func (o *operator) mayBeForgotten(what string, want *allowedValues) bool {
	if node, ok := strings.CutPrefix(what, "out "); ok {
		return o.forgetting[node]
	}
	return o.forgetting[want.acked] || slices.ContainsFunc(want.maybe, func(node string) bool { return o.forgetting[node] })
}

// forget asks the cluster to forget a node until it has, and returns when ended is closed.
func (o *operator) forget(n *node, ended <-chan struct{}) (done bool) {
	o.noteForgetting(n)
	for {
		if leader := o.sim.leader(); leader != nil && leader != n && o.forgetOnce(leader, n) {
			<-ended
			return true
		}
		if wait(o.sim.timing.Renew, ended) != nil {
			return false
		}
	}
}

func (o *operator) noteForgetting(n *node) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.forgetting[n.name] = true
}

func (o *operator) forgetOnce(leader, n *node) (done bool) {
	id := ""
	if p := leader.running(); p != nil {
		id = p.store.State().Nodes[n.name].ServerID
	}
	r, err := http.NewRequest(http.MethodPost, "https://"+leader.addr+"/v1/forget", nil)
	if err != nil {
		panic(err)
	}
	ctx, cancel := timeout(2 * time.Second)
	defer cancel()
	body := fmt.Sprintf(`{"node":%q}`, n.name)
	got, err := ask(leader, r, []byte(body), ctx.Done())
	if err != nil {
		o.sim.log.fault("operator: forget %s through %s: %v", n.name, leader.name, err)
		return false
	}
	text := got.Body.String()
	o.sim.log.fault("operator: forget %s through %s: %d %s", n.name, leader.name, got.Code, text)
	if got.Code != http.StatusOK {
		return strings.Contains(text, cluster.ErrUnknownNode.Error())
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.acks++
	o.forgotten[id] = true
	return true
}

// mayDropFlows reports whether the node may have been told to drop its flows.
func (o *operator) mayDropFlows(n *node) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.flowsDropped[n.name]
}
