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

// localNode is what the claim and both protocols share: the other parts of the agent, the view of the cluster, and the
// actions that do not depend on the protocol. It has no lock.
type localNode struct {
	*Config   // the Survivor's, whose fields may be set until Run
	view      atomic.Pointer[view]
	trouble   protocol.Trouble // the last error that was logged
	agentEnds atomic.Bool      // see [Survivor.Leave]
	arming    chan struct{}    // is full while the armed flag is being saved

	// Only Run uses these.
	packetQueued         bool      // the guard has queued a packet since the last step
	addressesAnnouncedAt time.Time // when the virtual IPs were last announced, to win clients back from a peer
	probeCount           int       // lets the networks take turns
}

// A view is the cluster as this node knows it. Run replaces it as a whole.
type view struct {
	logged         *cluster.State // as the store has it
	pendingIn      bool           // see [Config.PendingIn]
	state          *cluster.State // logged, with the pending `earshot in`
	ofTwo          bool           // twoNodes is in force
	mayBeLast      bool           // lastNode is in force
	addresses      []spec.Address // the virtual IPs, to which beacons and probes go
	withPeer       *cluster.State // the last state in which the peer had not failed
	peerReturnedAt time.Time      // when the peer last died or came back, or a restart of its agent began or ended
}

// elected returns when this node began to lead, or zero if it does not lead.
func (n *localNode) elected() time.Time {
	if lead := n.Store.Leadership(); lead.Self {
		return lead.Since
	}
	return time.Time{}
}

// canServe reports whether this node is in, and is ready for a service that its claim would cover.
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

// holdsRoles reports whether a claim has made this node the active one of a service, and the log lacks that.
func (n *localNode) holdsRoles() bool { return n.Roles != nil && len(n.Roles.ClaimedRoles()) > 0 }

// holdsPrimary reports whether a claim has made this node the primary of a database. The peer's copy then lacks this
// node's writes.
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

// watchClients reports whether a client was heard since the last step. It watches the network only while the node is
// apart from its peers. A failed watch counts as a client, because the node must not stay on guard for ever.
func (n *localNode) watchClients(apart bool) bool {
	var addresses []spec.Address
	if apart {
		addresses = n.view.Load().addresses
	}
	heard, err := n.Wire.WatchClients(addresses)
	if err != nil {
		n.Log.Debug("cannot watch for clients", "error", err)
	}
	// The guard also queues frames that the watch does not see, such as those to this node's own MAC.
	heard = heard || n.packetQueued || err != nil
	n.packetQueued = false
	return heard
}

// probe sends ARP or neighbour discovery for the virtual IPs, to find a kernel that has a lease (S15).
func (n *localNode) probe(slowly bool) {
	// A kernel has one lease, so one address of each network is enough. Slow probes go to the networks in turn, because
	// these may share a switch port with a rate limit.
	about := spec.OnePerNetwork(n.view.Load().addresses)
	n.probeCount++
	if slowly && len(about) > 1 {
		about = about[n.probeCount%len(about):][:1]
	}
	if err := n.Wire.AskKernel(about); err != nil {
		n.Log.Debug("cannot probe the virtual IPs", "error", err)
	}
}

// saveArmed saves whether this node hears its peers, and so may claim (S7). It logs the message when that has changed.
// It does not wait, because a disk may hang.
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
	default: // a write is under way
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
