package status

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/status/summary"
	"earshot/coordinator/status/warning"
	"earshot/internal/text/words"
	"earshot/raftstore"
	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

// startTime is how long after its start a node may have no leader without a cause for worry.
const startTime = 5 * time.Second

// A diagnosis is an [api.Trouble] whose advice is not complete yet.
type diagnosis struct {
	api.Trouble
	offersRecover bool // the advice is to end with `earshot recover`, as the last resort
}

func (d diagnosis) complete() api.Trouble {
	if d.offersRecover {
		d.Next += orRecover
	}
	return d.Trouble
}

// explain says why a node has no leader, and what somebody can do. blocked is the result of blockedPeers.
func explain(o raftstore.Outlook, servers []cluster.Server, nodes []api.NodeStatus, blocked []string, now time.Time) diagnosis {
	var t diagnosis
	unable, reason := cutOff(o)
	switch {
	case o.Refusal != nil && o.Final:
		t = trouble(api.Refused, api.HintFor(o.Refusal), "the cluster does not let this node in: %v", o.Refusal)
	case len(unable) > 0:
		t = trouble(api.CutOff, "open TCP port "+portOf(o.Listen)+" on this machine, for all nodes", "%s cannot reach this node: %v", words.Names(unable), reason)
	case !o.Member:
		t = explainFirstStart(o)
	default:
		t = explainMember(o, servers, nodes, blocked, now)
	}
	t.Since = o.Since.Format(time.RFC3339)
	return t
}

// withoutClaim adds why this node does not take over. peersRun: this node hears peers that TCP does not reach.
func (r Reporter) withoutClaim(t diagnosis, peersRun bool) api.Trouble {
	st := r.Store.Newest()
	isolated := st.HasLastNode() && r.Survivor != nil && r.Survivor.Isolated()
	t.OthersMayServe = peersRun && !r.allPeersAreIdle(st) || isolated
	switch {
	case t.Kind != api.NoQuorum:
	case r.Link != nil && r.Link.Offline():
		t.Why = slices.Insert(t.Why, 0, "this node has lost its link")
		t.OthersMayServe = true
		t.Next = "check this node's cable, switch port and interface"
		t.offersRecover = false
	case isolated:
		t.Why = append(t.Why, "this node is isolated: it has heard clients that other nodes served, and takes over only when a TCP client repeats its SYN")
		t.Next = "repair the network between the nodes, and look for port isolation on the switch"
		t.offersRecover = false
	case r.claimsIfIn(st):
		t.Why = append(t.Why, "this node is out, so it does not take over")
		if !peersRun && r.Node.LastNode() == "" {
			t.Next = inLetsItServe + "; then " + t.Next
			t.offersRecover = false
		}
	case st.Nodes[r.Name].Out:
		t.Why = append(t.Why, "this node is out: with a quorum, too, it serves only after `earshot in`")
	}
	return t.complete()
}

// allPeersAreIdle reports that each other node says in its beacons that it serves nobody. A witness never serves.
func (r Reporter) allPeersAreIdle(st *cluster.State) bool {
	for name, n := range st.Nodes {
		if name != r.Name && !n.Witness && !r.Node.HearsIdle(n.ServerID) {
			return false
		}
	}
	return true
}

const orRecover = "; only if the missing nodes are gone for good: systemctl stop earshot && earshot recover && systemctl start earshot"

func trouble(kind, next, format string, args ...any) diagnosis {
	return diagnosis{Kind: kind, Next: next, Why: []string{fmt.Sprintf(format, args...)}}
}

// cutOff names the members that reply to this node but cannot reach it.
func cutOff(o raftstore.Outlook) (unable []string, reason error) {
	for _, c := range o.Contacts {
		if c.Member && c.Unreached != nil {
			unable = append(unable, c.Name)
			reason = c.Unreached
		}
	}
	return unable, reason
}

// explainFirstStart is for a node that has never been in a cluster.
func explainFirstStart(o raftstore.Outlook) diagnosis {
	for _, c := range o.Contacts {
		switch {
		case errors.Is(c.Err, transport.ErrWrongKey):
			return trouble(api.Waiting, "copy /etc/earshot/key from one node to all others; after a key rotation, take it from `earshot key show`", "%s has another cluster key", c.Address)
		case c.Err != nil:
			return trouble(api.Waiting, "start its agent and open TCP port "+portOf(c.Address)+" there, or take it out of `peers` here",
				"waits for %s to form the first cluster: %v", c.Address, c.Err)
		}
	}
	if o.Refusal != nil {
		return trouble(api.Waiting, api.HintFor(o.Refusal), "joins the cluster: %v", o.Refusal)
	}
	if o.Next != "" {
		return trouble(api.Waiting, o.Next, "%s", o.Waits)
	}
	return trouble(api.Starting, "", "forms or joins the cluster")
}

// explainMember is for a node of a cluster whose leader it does not hear.
func explainMember(o raftstore.Outlook, servers []cluster.Server, nodes []api.NodeStatus, blocked []string, now time.Time) diagnosis {
	voters := 0
	var missing, names []string
	for _, s := range servers {
		if !s.Voter {
			continue
		}
		voters++
		for _, c := range o.Contacts {
			if c.Address == s.Addr && c.Err != nil {
				missing = append(missing, fmt.Sprintf("%s: %v", nameAt(nodes, s.Addr), c.Err))
				names = append(names, nameOrAddress(nodes, s.Addr))
			}
		}
	}
	slices.Sort(names)
	who := summary.Names(names, "node")
	unreachable := who + " are unreachable"
	if len(names) == 1 {
		unreachable = who + " is unreachable"
	}
	led := slices.ContainsFunc(o.Contacts, func(c raftstore.Contact) bool { return c.Leads != "" })
	noMajority := voters-len(missing) < cluster.Majority(voters)
	var t diagnosis
	switch {
	case noMajority && slices.ContainsFunc(o.Contacts, func(c raftstore.Contact) bool { return errors.Is(c.Err, transport.ErrWrongKey) }):
		t = trouble(api.NoQuorum, "give all nodes the same key: ssh NODE sudo earshot key show | sudo earshot key save --stdin, and restart the agent",
			"%s, and the nodes have different keys", unreachable)
	case noMajority && o.Former != "":
		t = trouble(api.NoQuorum, "if their addresses have changed, too: write all new addresses into `peers` on every node, and restart the agents; otherwise start them",
			"this node's address has changed from %s to %s, and %s", o.Former, o.Listen, unreachable)
	case noMajority && len(blocked) > 0:
		t = trouble(api.NoQuorum, "open TCP port "+portOf(o.Listen)+" between the nodes, or repair the network of `listen`; start any node that is down",
			"this node hears %s on the clients' network, but TCP does not reach %s", words.Some(blocked, 8), who)
	case noMajority:
		// A witness sends no beacons, and neither does a node that has just started and has only services with `fence`.
		t = trouble(api.NoQuorum, "start "+who+", or repair the network and open TCP port "+portOf(o.Listen), "%s", unreachable)
		t.offersRecover = true
	case now.Sub(o.Since) < startTime:
		t = trouble(api.Starting, "", "this node has just started, or lost its leader, and looks for one")
	case led:
		t = trouble(api.Electing, "look into the log: journalctl -u earshot", "other nodes have a leader, and this one does not hear it")
	default:
		t = trouble(api.Electing, "", "the nodes are electing a leader")
	}
	t.Why = append(t.Why, missing...)
	return t
}

// blockedPeers names the nodes that run, as their beacons show, and that TCP does not reach.
func blockedPeers(o raftstore.Outlook, st *cluster.State, hears func(serverID string) bool) (names []string) {
	for _, name := range st.NodeNames() {
		n := st.Nodes[name]
		unreached := slices.ContainsFunc(o.Contacts, func(c raftstore.Contact) bool { return c.Address == n.Listen && c.Err != nil })
		if unreached && hears(n.ServerID) {
			names = append(names, name)
		}
	}
	return names
}

// portOf is the port of a node's address, or the default one.
func portOf(address string) string {
	_, port, err := net.SplitHostPort(address)
	if err != nil {
		return "7440"
	}
	return port
}

// nameAt is the node at an address, with the address.
func nameAt(nodes []api.NodeStatus, address string) string {
	for _, n := range nodes {
		if n.Listen == address {
			return n.Name + " (" + address + ")"
		}
	}
	return address
}

func nameOrAddress(nodes []api.NodeStatus, address string) string {
	if i := slices.IndexFunc(nodes, func(n api.NodeStatus) bool { return n.Listen == address }); i >= 0 {
		return nodes[i].Name
	}
	return address
}

// contact says how this node reaches another one.
func contact(o raftstore.Outlook, n api.NodeStatus) string {
	for _, c := range o.Contacts {
		if c.Address == n.Listen && c.Err != nil {
			return c.Err.Error()
		}
	}
	return "answers"
}

// withoutLeader is the kind of warning of a node that has no quorum.
func withoutLeader(c api.ClusterStatus) warning.Kind {
	switch {
	case c.Survivor != "":
		return warning.Survivor
	case c.Trouble == nil, c.Trouble.Kind == api.NoQuorum:
		return warning.NoQuorum
	}
	return warning.NoLeader
}
