package survivor

import (
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// localNode is this node, as the claim and both protocols see it: the other parts of the agent, the view of the cluster,
// and the actions that do not depend on the protocol. It has no lock.
type localNode struct {
	*Config   // of the Survivor, whose fields may be set until Run
	view      atomic.Pointer[view]
	trouble   protocol.Trouble
	agentEnds atomic.Bool // the agent does
	arming    chan struct{}

	// All below is used by Run alone.
	packetQueued         bool      // the guard has queued a packet since the last step
	addressesAnnouncedAt time.Time // when the addresses were last announced against the other node
	probeCount           int       // counts the questions to the other kernel
}

// view is the cluster as this node knows it.
type view struct {
	logged         *cluster.State
	pendingIn      bool
	state          *cluster.State // logged, with the pending `earshot in`
	ofTwo          bool           // one of two nodes is to survive the other
	mayBeLast      bool           // this node is not one of two, and may claim as the last one
	addresses      []spec.Address // where to send beacons
	withPeer       *cluster.State // the last state in which the other node had not failed
	peerReturnedAt time.Time      // when the other node last came back, or its agent restarted
}

// elected is when this node began to lead; zero if it does not.
func (n *localNode) elected() time.Time {
	if lead := n.Store.Leadership(); lead.Self {
		return lead.Since
	}
	return time.Time{}
}

// canServe reports whether this node takes part, and can serve a service that wants a survivor.
func (n *localNode) canServe() bool {
	st := n.view.Load().state
	if st.Nodes[n.Node].Out {
		return false
	}
	notReady, _ := n.Ready.NotReady()
	for name, v := range st.Services {
		if _, fails := notReady[name]; !fails && st.ClaimableBy(n.Node, v) {
			return true
		}
	}
	return false
}

func (n *localNode) holdsRoles() bool { return n.Roles != nil && len(n.Roles.ClaimedRoles()) > 0 }

// holdsPrimary reports whether the peer's copy of a database lacks this node's writes.
func (n *localNode) holdsPrimary() bool {
	st := n.view.Load().state
	isDatabase := func(name string) bool { return st.Services[name].FollowsPrimary() }
	return n.Roles != nil && slices.ContainsFunc(n.Roles.ClaimedRoles(), isDatabase)
}

func (n *localNode) yieldRoles() {
	if n.Roles != nil {
		n.Roles.YieldRoles()
	}
}

func (n *localNode) hasUnicast() bool {
	return slices.ContainsFunc(n.view.Load().addresses, func(a spec.Address) bool { return a.Relay().Unicast })
}

// watchClients reports whether a client was heard since the last step. A node that cannot look must not stay on guard.
func (n *localNode) watchClients(apart bool) bool {
	var addresses []spec.Address
	if apart {
		addresses = n.view.Load().addresses
	}
	heard, err := n.Wire.WatchClients(addresses)
	if err != nil {
		n.Log.Debug("cannot watch for clients", "error", err)
	}
	// The rules also take frames that the watch does not see, such as those to this node's own MAC.
	heard = heard || n.packetQueued || err != nil
	n.packetQueued = false
	return heard
}

func (n *localNode) probe(slowly bool) {
	// A kernel has one lease, so one address of a network shows it. In a lasting state the networks
	// take turns: they may share a switch port.
	about := spec.OnePerNetwork(n.view.Load().addresses)
	n.probeCount++
	if slowly && len(about) > 1 {
		about = about[n.probeCount%len(about):][:1]
	}
	if err := n.Wire.AskKernel(about); err != nil {
		n.Log.Debug("cannot probe the virtual IPs", "error", err)
	}
}

// saveArmed does not wait, because a disk may hang.
func (n *localNode) saveArmed(hears bool, message string) {
	if n.Store.Armed() == hears {
		return
	}
	select {
	case n.arming <- struct{}{}:
		go func() {
			defer func() { <-n.arming }()
			err := n.Store.SetArmed(hears)
			n.note("cannot save whether the peer is reachable", err)
			if err == nil {
				n.Log.Info(message)
			}
		}()
	default: // it is being written
	}
}

// note logs an error once, although the same step is tried again and again.
func (n *localNode) note(what string, err error) {
	if err == nil {
		return
	}
	isNew := n.trouble.Note(fmt.Errorf("%s: %w", what, err))
	if isNew {
		n.Log.Warn(what, "error", err)
	}
}
