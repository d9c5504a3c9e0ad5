package beacon

import (
	"maps"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
	"earshot/raftstore/incarnation"
)

// Config is what a Bus works with. None of its functions may block.
type Config struct {
	Lease    time.Duration
	Keys     protocol.BeaconKeys
	Key      []byte // signs beacons if Keys is nil
	Process  *incarnation.Number
	ServerID func() string
	// Network is nil on a witness. The Bus then hears nobody, and must not be asked to send.
	Network Network
	// Leased reports whether this node has a lease.
	Leased func() bool
	// Path gives what the segment test knows of the way to a virtual IP.
	Path func(to netip.Addr) Path
	// OnSent is called after each attempt to send a beacon that tests that way.
	OnSent func(to netip.Addr, began time.Time, left bool)

	// The Bus calls the remaining functions under its lock, so they must not call the Bus.

	// Standing gives the survivor's part for each beacon. It may be empty.
	Standing func(leased bool) []byte
	// OnStanding gets that part of each new beacon of a peer, even if it is empty.
	OnStanding func(server string, part []byte)
	// OnPromises gets each message of SendPromises once.
	OnPromises func(server string, message []byte)
	// OnHeard gets each signed beacon that tests a way, even an old one.
	OnHeard func(Beacon, Kind)
	// OnRejoined is called when a partition ends. See [Bus.Rejoined].
	OnRejoined func()
}

// Network is the clients' network.
type Network interface {
	// SendBeacon sends a message as a client would. Its error means that none has left.
	SendBeacon(to []spec.Address, message []byte) error
	// SendFullBeacon pads the message to the smallest MTU of the nodes.
	SendFullBeacon(to spec.Address, message []byte) error
	// Beacons reads all messages that have come by now. It does not block.
	Beacons() [][]byte
	// SendRelayTest and RelayTests do the same for messages that travel as relayed frames do.
	SendRelayTest(to spec.Address, message []byte) error
	RelayTests() [][]byte
	// SendShortRelayTest sends a relay test that is not padded to the MTU.
	SendShortRelayTest(to spec.Address, message []byte) error
}

// Path is what the segment test adds to each beacon to one virtual IP. It is zero for an address that is not tested.
type Path struct {
	Route bool // this node has a default route
	Size  Size
	// Stalled is for how long this node has dropped all segments of its open connections.
	Stalled time.Duration
	// Unicast says that clients' frames are relayed. Then only relay tests test the way.
	Unicast bool
}

// A Kind says how a beacon has travelled.
type Kind int

// The kinds.
const (
	Direct         Kind = iota // as a client's frame
	RelayTest                  // as a relayed frame of full size
	ShortRelayTest             // as a small relayed frame
)

// A Bus sends and receives the beacons of one node.
type Bus struct {
	cfg    Config
	polled atomic.Pointer[time.Time] // see pollOnce
	pace   Pace

	mu          sync.Mutex
	number      uint32                // of the last beacon that this process has sent
	last        map[string]lastBeacon // by server id
	contacts    map[netip.Addr]*contact
	rejoined    time.Time // see Rejoined
	forSurvivor [][]byte  // see Beacons
}

// New returns the Bus of a node. It has no goroutine.
func New(c Config) *Bus {
	return &Bus{cfg: c, pace: PaceOf(c.Lease), last: map[string]lastBeacon{}, contacts: map[netip.Addr]*contact{}}
}

// Prune forgets the servers that a state lacks, and the addresses to which this node has stopped sending.
func (bus *Bus) Prune(st *cluster.State) {
	bus.mu.Lock()
	defer bus.mu.Unlock()
	before := bus.last
	bus.last = map[string]lastBeacon{}
	for _, n := range st.Nodes {
		bus.last[n.ServerID] = before[n.ServerID]
	}
	maps.DeleteFunc(bus.contacts, func(_ netip.Addr, c *contact) bool { return !c.sends(time.Now(), bus.pace) })
}

// keys are all that verify a beacon. The first one signs.
func (bus *Bus) keys() [][]byte { return bus.cfg.Keys.Or(bus.cfg.Key) }
