package cluster

import (
	"fmt"
	"hash/fnv"
	"maps"
	"net"
	"net/netip"
	"slices"

	"earshot/hashmode"
)

// MACModeUnicast is the Definition.MACMode in which clients send to one node's own MAC. That node, the
// entry, relays each frame to the owner of its bucket.
const MACModeUnicast = "unicast"

// Relay is the state of an address that is or was unicast. All of its services have the same Relay: clients know one
// MAC for an address, so it is unicast if one service says so.
type Relay struct {
	// Unicast reports that clients get the entry's MAC. A running service waits for that until the MACs of the nodes
	// with its buckets are known.
	Unicast bool `json:"unicast,omitempty"`
	// Since is the index at which Unicast last changed, or was first wanted.
	Since uint64 `json:"since"`
}

// On reports whether nodes relay frames. They go on after a change back to a cluster MAC, because a
// client may keep a node's MAC for any time (rule U9).
func (r Relay) On() bool { return r.Since > 0 }

// SetMACs enters the MACs of the interfaces on which nodes have relayed addresses. MACs that it does not name stay. It
// has several nodes, because each change makes all nodes rewrite their rules.
type SetMACs struct {
	// Nodes has the MACs by node and address.
	Nodes map[string]map[string]string `json:"nodes"`
}

func (s *State) setMACs(c SetMACs) (changed bool, err error) {
	for _, name := range slices.Sorted(maps.Keys(c.Nodes)) {
		n, err := s.node(name)
		if err != nil {
			return false, err
		}
		news := s.NewMACs(name, c.Nodes[name])
		if len(news) == 0 {
			continue
		}
		all := map[string]string{}
		maps.Copy(all, n.MACs)
		maps.Copy(all, news)
		n.MACs = all
		s.Nodes[name] = n
		changed = true
	}
	return changed, nil
}

// NewMACs returns a node's MACs, by address, that the state needs and does not have.
func (s *State) NewMACs(node string, macs map[string]string) (news map[string]string) {
	if len(macs) == 0 {
		return nil
	}
	for _, v := range s.Services {
		address := v.Address.Addr().String()
		if mac := macs[address]; v.Relay.On() && mac != s.Nodes[node].MACs[address] && isNodeMAC(mac) {
			if news == nil {
				news = map[string]string{}
			}
			news[address] = mac
		}
	}
	return news
}

func isNodeMAC(text string) bool {
	mac, err := net.ParseMAC(text)
	return err == nil && len(mac) == 6 && mac[0]&1 == 0
}

// MAC returns the MAC of the node's interface with the address, or empty if it is not known.
func (n Node) MAC(address netip.Addr) string { return n.MACs[address.String()] }

// settleRelays derives each service's Relay after a command, and drops the MACs of addresses that are gone.
func (s *State) settleRelays(index uint64) {
	wanted := map[netip.Addr]bool{}
	relays := map[netip.Addr]Relay{}
	for _, v := range s.Services {
		address := v.Address.Addr()
		if v.MACMode == MACModeUnicast {
			wanted[address] = true
		}
		if v.Relay.On() || v.MACMode == MACModeUnicast && !relays[address].On() {
			relays[address] = v.Relay
		}
	}
	for address, r := range relays {
		unicast := wanted[address] && (r.Unicast || s.knowsMACs(address))
		if unicast != r.Unicast || !r.On() {
			relays[address] = Relay{Unicast: unicast, Since: index}
		}
	}
	for name, v := range s.Services {
		if r := relays[v.Address.Addr()]; r != v.Relay {
			v.Relay = r
			s.Services[name] = v
		}
	}
	s.dropMACs(relays)
}

// knowsMACs reports whether the entry can reach all nodes that may have flows of the address.
func (s *State) knowsMACs(address netip.Addr) bool {
	return !slices.ContainsFunc(s.mayHaveFlows(s.Services, address), func(node string) bool {
		return s.Nodes[node].MAC(address) == ""
	})
}

func (s *State) dropMACs(relays map[netip.Addr]Relay) {
	gone := func(text, _ string) bool {
		address, _ := netip.ParseAddr(text) // NewMACs wrote it
		return !relays[address].On()
	}
	for name, n := range s.Nodes {
		if len(n.MACs) == 0 {
			continue
		}
		n.MACs = maps.Clone(n.MACs)
		maps.DeleteFunc(n.MACs, gone)
		if len(n.MACs) == 0 {
			n.MACs = nil // as in a state from a snapshot
		}
		s.Nodes[name] = n
	}
}

// RelaysByMap reports whether a node with the map of this index sends frames to single owners.
func (v Service) RelaysByMap(applied uint64) bool {
	return !v.OneActive() && (v.Relay.Unicast || applied < v.Relay.Since)
}

// LacksMAC reports that no frame of a unicast service can be relayed to the node yet.
func (v Service) LacksMAC(n Node) bool { return v.Relay.Unicast && n.MAC(v.Address.Addr()) == "" }

// Entries names, for each unicast address, the node that replies to ARP and neighbour solicitations (rule U5). An
// address has one while any of its services has a living owner.
func (s *State) Entries() map[netip.Addr]string {
	entries := map[netip.Addr]string{}
	if !s.hasUnicast() { // several parts ask after each command
		return entries
	}
	// 0.8.0 looks at the first service alone while a member reads less, and all nodes must find the same entry.
	fittest := s.allRead(8)
	for address, there := range s.Addresses() {
		best := 0
		for i, v := range there {
			if !v.Relay.Unicast || best > 0 && !fittest {
				break
			}
			entry := s.entryOf(v)
			if i > 0 && s.Nodes[entry].Reads < 8 {
				continue // it would not know that it is the entry
			}
			rank := 2 * s.entryFitness(v.Name, entry)
			if rank > 0 && v.Map.At(0).Pin == entry {
				rank++
			}
			if rank > best {
				entries[address], best = entry, rank
			}
		}
	}
	return entries
}

// entryOf is the fittest owner of a service's buckets, and of equal ones the first. The search starts at a
// hash of the address, so that addresses get different entries. A pin on bucket 0 makes it start there.
func (s *State) entryOf(v Service) (entry string) {
	if v.Map.Len() == 0 {
		return ""
	}
	var start hashmode.Bucket
	if v.Map.At(0).Pin == "" {
		sum := fnv.New32a()
		fmt.Fprint(sum, v.Address.Addr())
		// Addresses often differ in the last digit alone, and the product spreads those.
		start = hashmode.Bucket(uint64(sum.Sum32()*0x9e3779b1) * uint64(v.Map.Len()) >> 32)
	}
	best := 0
	for _, part := range [][2]hashmode.Bucket{{start, hashmode.MaxBuckets}, {0, start}} {
		for run := range v.Map.Between(part[0], part[1]) {
			if fitness := s.entryFitness(v.Name, run.Owner); fitness > best {
				entry, best = run.Owner, fitness
			}
		}
	}
	return entry
}

// entryFitness is higher for a better entry, and 0 for a node that cannot be one. A restarting node relays, but copies
// each frame to all nodes. A node that cannot serve may be cut off.
func (s *State) entryFitness(service, node string) int {
	n, known := s.Nodes[node]
	if !known || n.Failed {
		return 0
	}
	fitness := 1
	if n.Serves(service) {
		fitness += 2
	}
	if !n.Restarting() {
		fitness++
	}
	return fitness
}

func (s *State) hasUnicast() bool {
	for _, v := range s.Services {
		if v.Relay.Unicast {
			return true
		}
	}
	return false
}
