package gate

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"earshot/nft/spec"
)

// A table is what the program looks up about the services of one interface.
type table struct {
	services []spec.Service
	// classes has a number for each port. Ports have the same one if every service names all of them
	// or none. So a range takes a few keys, however long it is. 0: no service names the port.
	classes [1 << 16]uint16
	keys    map[bool]map[string]service // of IPv6 and of IPv4
	first   []int                       // the offset of each service's buckets
	buckets int                         // of all services
}

// A service is what the program must know to find a packet's bucket. The kernel's hash adds up the
// words that it is given, so a mask of zeros leaves out what the mode does not name.
type service struct {
	Start   uint32    // of the hash
	Buckets uint32    // that the service has
	First   uint32    // the offset of its buckets
	Counter uint32    // where its counter is, in bytes from the start of a processor's counters
	Address [4]uint32 // masks
	Sport   uint32
	Dport   uint32
	MAC     [8]byte // of the cluster, and two zeros
	Kept    uint32  // which packets a successor wants: flags of TCP, or anyPacket
}

// Where the program finds the fields of a service.
const (
	atStart, atBuckets, atFirst, atCounter = 0, 4, 8, 12
	atAddress, atSport, atDport, atMAC     = 16, 32, 36, 40
	atKept                                 = 48
)

// anyPacket is a bit beside the flags of TCP that the program sets for every packet.
const anyPacket = 1 << 8

// keptOf says which packets of a protocol the rules may keep (rule K2).
func keptOf(s spec.Service, p spec.Protocol) uint32 {
	const finSynRst = 0x07
	switch {
	case p == spec.TCP:
		return finSynRst
	case p == spec.UDP && s.RepeatUDP:
		return anyPacket
	}
	return 0
}

func newTable(services []spec.Service) *table {
	t := &table{services: services, keys: map[bool]map[string]service{false: {}, true: {}}}
	t.classify()
	for i, s := range services {
		t.first = append(t.first, t.buckets)
		known := t.service(i)
		for _, p := range portsOf(s) {
			known.Kept = keptOf(s, p.Protocol)
			for class := t.classes[p.Number]; class <= t.classes[p.End()]; class++ {
				t.keys[s.Address.Is6()][key(s.Address, p.Protocol, class)] = known
			}
		}
		t.buckets += s.Hash.Buckets
	}
	return t
}

// classify numbers the ranges of ports between which some service makes a difference.
func (t *table) classify() {
	var edge [1<<16 + 1]bool
	var change [1<<16 + 1]int // of the number of services that name a port
	for _, s := range t.services {
		for _, p := range portsOf(s) {
			end := int(p.End()) + 1
			edge[p.Number], edge[end] = true, true
			change[p.Number]++
			change[end]--
		}
	}
	class := uint16(0)
	named := 0
	for port := range t.classes {
		named += change[port]
		if named == 0 {
			continue
		}
		if edge[port] {
			class++
		}
		t.classes[port] = class
	}
}

// portsOf returns the ports of a service. Port 0 belongs to none, and passes.
func portsOf(s spec.Service) []spec.Port {
	if len(s.Ports) > 0 {
		return slices.DeleteFunc(slices.Clone(s.Ports), func(p spec.Port) bool { return p.Protocol.Portless() }) // the rules drop these
	}
	var all []spec.Port
	for p := range spec.Protocol(255) {
		if p.HasPorts() {
			all = append(all, spec.Port{Protocol: p, Number: 1, Last: 1<<16 - 1})
		}
	}
	return all
}

// key is what the program looks up: the packet's destination, the class of its port, its protocol.
func key(to netip.Addr, p spec.Protocol, class uint16) string {
	k := binary.LittleEndian.AppendUint16(to.AsSlice(), class)
	return string(append(k, byte(p), 0))
}

func (t *table) service(i int) service {
	const begin, all, port = 0xdeadbeef, 0xffffffff, 0xffff // begin: JHASH_INITVAL
	s := t.services[i]
	address := s.Address.AsSlice()
	known := service{
		Buckets: uint32(s.Hash.Buckets), First: uint32(t.buckets), Counter: uint32(8 * i),
		Address: [4]uint32{all, all, all, all},
	}
	copy(known.MAC[:], s.MAC)
	if mask := s.Hash.Mask(len(address)); mask != nil {
		for word := range len(mask) / 4 {
			known.Address[word] = binary.LittleEndian.Uint32(mask[4*word:])
		}
	}
	length := len(address) // of what is hashed
	if s.Hash.Mode.SourcePort() {
		known.Sport = port
		length += 4
	}
	if s.Hash.Mode.DestPort() {
		known.Dport = port
		length += 4
	}
	known.Start = begin + uint32(length) + s.Hash.Seed
	return known
}
