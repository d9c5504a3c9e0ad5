package beacontest

import (
	"encoding/binary"
	"hash/fnv"
	"net"
	"net/netip"
	"time"
)

// Each flag has a sample without the others, and the numbers of a sample differ in all bytes. So no two fields can
// change places unnoticed. A field that stands for a part has the name of that part's sample.

// The cluster of the samples. Node n1 sends most of them.
const (
	ClusterKey = "n0Gx7qLw2ZpV9sKd4TfB8hYc1MuJ6eRa3XiN5oWgQbE="

	Server1 = "0123456789abcdef0123456789abcdef"
	Server2 = "22222222222222222222222222222222"
	Server3 = "fedcba9876543210fedcba9876543210"

	Process1 = 0x1112131415161718
	Process2 = 0x2122232425262728
	Process3 = 0x3132333435363738
)

// The virtual IPs, and the MACs of n1 and n2.
var (
	VIP4 = netip.MustParseAddr("192.168.56.20")
	VIP6 = netip.MustParseAddr("fd56::20")
	MAC1 = net.HardwareAddr{2, 0xea, 0, 0, 0, 1}
	MAC2 = net.HardwareAddr{2, 0xea, 0, 0, 0, 2}
)

// A Survivor is the message of one of two nodes to its peer.
type Survivor struct {
	Sender                      string
	Process, HeardProcess       uint64
	Number, HeardNumber         uint32
	Answers, Claims, Leads, Fit bool
	CleanLink                   bool
	Reach                       string // "none", "earlier" or "now"; empty if the sender does not say
}

// Survivors returns the samples by name.
func Survivors() map[string]Survivor {
	return map[string]Survivor{
		"survivor/nothing":       {Sender: "n1"},
		"survivor/answers":       {Sender: "n1", Answers: true},
		"survivor/claims":        {Sender: "n1", Claims: true},
		"survivor/leads":         {Sender: "n1", Leads: true},
		"survivor/fit":           {Sender: "n1", Fit: true},
		"survivor/clean link":    {Sender: "n1", CleanLink: true},
		"survivor/reach none":    {Sender: "n2", Reach: "none"},
		"survivor/reach earlier": {Sender: "n2", Reach: "earlier"},
		"survivor/everything": {
			Sender: "n1", Process: Process1, Number: 0x41424344, HeardProcess: Process2, HeardNumber: 0x51525354,
			Answers: true, Claims: true, Leads: true, Fit: true, Reach: "now",
		},
	}
}

// A Standing is what a node without an ordinary lease says for `last_node`.
type Standing struct {
	Claims, Begun, Reached, HasQuorum bool
	Serves                            string // "some" or "all"; empty if the node is unable
	Index                             uint64
}

// Standings returns the samples by name.
func Standings() map[string]Standing {
	return map[string]Standing{
		"standing/nothing":     {},
		"standing/claims":      {Claims: true},
		"standing/begun":       {Begun: true},
		"standing/reached":     {Reached: true},
		"standing/has quorum":  {HasQuorum: true},
		"standing/serves some": {Serves: "some"},
		"standing/everything":  {Claims: true, Begun: true, Reached: true, HasQuorum: true, Serves: "all", Index: 0x6162636465666768},
	}
}

// A Promise asks for promises, and gives them.
type Promise struct {
	Request, Changed, Voters uint64
	Lease                    time.Duration
	Index, Term, Epoch, Pair uint64
	Serves, Faulty           bool
	Promised                 []uint64
}

// Promises returns the samples by name.
func Promises() map[string]Promise {
	var most []uint64
	for i := range uint64(23) {
		most = append(most, 0x0101010101010101*(i+1))
	}
	return map[string]Promise{
		"promise/nothing":      {},
		"promise/serves":       {Serves: true},
		"promise/faulty":       {Faulty: true},
		"promise/all that fit": {Promised: most},
		"promise/everything": {
			Request: 0x8182838485868788, Changed: 0x9192939495969798, Voters: 0xa1a2a3a4a5a6a7a8, Lease: 1500 * time.Millisecond,
			Index: 0xb1b2b3b4b5b6b7b8, Term: 0xc1c2c3c4c5c6c7c8, Epoch: 0xd1d2d3d4d5d6d7d8, Pair: 0xe1e2e3e4e5e6e7e8,
			Serves: true, Faulty: true, Promised: []uint64{0xf1f2f3f4f5f6f7f8, 0x0102030405060708},
		},
	}
}

// A Segment is a whole beacon of package beacon, in which the other messages travel.
type Segment struct {
	Server                string
	Address               netip.Addr
	Process               uint64
	Number                uint32
	Route, Full, GetsFull bool
	SentFull              uint8
	Stalled               time.Duration
	Reminders             string // the bytes of that part
	// Short: it is signed as a short relay test.
	Short bool

	Survivor, Promise, Standing string
}

// RemindedOf is the number of the beacons of n1 and n3 that "segment/reminders" names.
const RemindedOf = 5

func reminder(server string, process uint64) string {
	hash := fnv.New64a()
	hash.Write([]byte(server))
	part := binary.BigEndian.AppendUint64(hash.Sum(nil), process)
	return string(binary.BigEndian.AppendUint32(part, RemindedOf))
}

// Segments returns the samples by name.
func Segments() map[string]Segment {
	return map[string]Segment{
		"segment/n1":           {Server: Server1, Address: VIP4, Process: Process1, Number: RemindedOf},
		"segment/n3":           {Server: Server3, Address: VIP4, Process: Process3, Number: RemindedOf},
		"segment/n1, too old":  {Server: Server1, Address: VIP4, Process: 1, Number: 9},
		"segment/n3, too old":  {Server: Server3, Address: VIP4, Process: 3, Number: 9},
		"segment/IPv6":         {Server: Server1, Address: VIP6},
		"segment/route":        {Server: Server1, Address: VIP4, Route: true},
		"segment/full":         {Server: Server1, Address: VIP4, Full: true, SentFull: 1},
		"segment/gets full":    {Server: Server1, Address: VIP4, GetsFull: true},
		"segment/stalled":      {Server: Server1, Address: VIP4, Stalled: 2500 * time.Millisecond},
		"segment/short":        {Server: Server1, Address: VIP4, Short: true},
		"segment/survivor":     {Server: Server1, Address: VIP4, Process: Process1, Number: 1, Survivor: "survivor/everything"},
		"segment/promises":     {Server: Server1, Address: VIP4, Process: Process1, Number: 1, Promise: "promise/everything"},
		"segment/all promises": {Server: Server1, Address: VIP4, Promise: "promise/all that fit"},
		"segment/standing":     {Server: Server1, Address: VIP4, Process: Process1, Number: 1, Standing: "standing/everything"},
		"segment/reminders": {
			Server: Server2, Address: VIP4, Process: Process2, Number: 1,
			Reminders: reminder(Server1, Process1) + reminder(Server3, Process3),
		},
		"segment/everything": {
			Server: Server1, Address: VIP4, Process: Process1, Number: 0x71727374,
			Route: true, Full: true, GetsFull: true, SentFull: 22, Stalled: 0x0a0b0c0d0e0f1011, Reminders: reminder(Server3, Process3),
			Survivor: "survivor/everything", Promise: "promise/everything", Standing: "standing/everything",
		},
	}
}

// A Kind is what a frame is for.
type Kind string

// The kinds of frames.
const (
	Beacon         Kind = "beacon"
	FullBeacon     Kind = "full beacon"
	RelayTest      Kind = "relay test"
	ShortRelayTest Kind = "short relay test"
	Greeting       Kind = "greeting"
	LeaseQuestion  Kind = "lease question"
)

// A Frame is a whole Ethernet frame of n1, whose only peer is n2.
type Frame struct {
	Kind     Kind
	From, To netip.Addr // the node's own address, and the virtual IP
	MTU      int
	Unicast  bool
	Message  string
	// Only a greeting has a Nonce and a Rank.
	Nonce, Rank string
}

// Frames returns the samples by name.
func Frames() map[string]Frame {
	own4, own6 := netip.MustParseAddr("192.168.56.11"), netip.MustParseAddr("fd56::11")
	return map[string]Frame{
		"frame/beacon":               {Kind: Beacon, From: own4, To: VIP4, MTU: 9000, Message: "segment/everything"},
		"frame/beacon, IPv6":         {Kind: Beacon, From: own6, To: VIP6, MTU: 1500, Message: "segment/IPv6"},
		"frame/beacon, unicast":      {Kind: Beacon, From: own4, To: VIP4, MTU: 1500, Unicast: true, Message: "segment/survivor"},
		"frame/full beacon":          {Kind: FullBeacon, From: own4, To: VIP4, MTU: 300, Message: "segment/full"},
		"frame/relay test":           {Kind: RelayTest, From: own4, To: VIP4, MTU: 300, Unicast: true, Message: "segment/n1"},
		"frame/relay test, IPv6":     {Kind: RelayTest, From: own6, To: VIP6, MTU: 1280, Unicast: true, Message: "segment/IPv6"},
		"frame/short relay test":     {Kind: ShortRelayTest, From: own4, To: VIP4, MTU: 1500, Unicast: true, Message: "segment/short"},
		"frame/greeting":             {Kind: Greeting, From: own4, To: VIP4, MTU: 1500, Nonce: "N0NCE", Rank: "00ff"},
		"frame/greeting, unicast":    {Kind: Greeting, From: own6, To: VIP6, MTU: 1500, Unicast: true, Nonce: "N0NCE", Rank: "00ff"},
		"frame/lease question":       {Kind: LeaseQuestion, From: own4, To: VIP4, MTU: 1500, Unicast: true},
		"frame/lease question, IPv6": {Kind: LeaseQuestion, From: own6, To: VIP6, MTU: 1500, Unicast: true},
	}
}
