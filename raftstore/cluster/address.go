package cluster

import (
	"cmp"
	"net/netip"
	"slices"
)

// Some things belong to an address, and to none of its services:
//
//   - The shared keys, mac_mode and other_ports.
//   - Ping, and the ports that no service names. The buckets of the address's main service decide about them
//     (rule P22). It is the first by name, unless another service was there before or has taken over.
//   - The entry node of a unicast address (unicast.go).

// At returns the services of an address: the main one, and then the others by name.
func (s *State) At(addr netip.Addr) []Service { return atAddress(s.Services, addr) }

// Addresses returns the services of each address as At does.
func (s *State) Addresses() map[netip.Addr][]Service {
	all := map[netip.Addr][]Service{}
	for _, v := range s.Services {
		all[v.Address.Addr()] = append(all[v.Address.Addr()], v)
	}
	for _, there := range all {
		slices.SortFunc(there, mainFirst)
	}
	return all
}

func atAddress(services map[string]Service, addr netip.Addr) (there []Service) {
	for _, v := range services {
		if v.Address.Addr() == addr {
			there = append(there, v)
		}
	}
	slices.SortFunc(there, mainFirst)
	return there
}

// byAddress is atAddress for all addresses.
func byAddress(services map[string]Service) map[netip.Addr][]Service {
	all := map[netip.Addr][]Service{}
	for _, v := range services {
		all[v.Address.Addr()] = append(all[v.Address.Addr()], v)
	}
	for _, there := range all {
		slices.SortFunc(there, mainFirst)
	}
	return all
}

func mainFirst(a, b Service) int {
	switch {
	case a.Main == b.Main:
		return cmp.Compare(a.Name, b.Name)
	case a.Main:
		return -1
	}
	return 1
}

// makeMain makes a service the main one of its address. It sets Service.Main only if the service is not the first by
// name, as every release does: all must reach the same state.
func (s *State) makeMain(name string) error {
	main, err := s.service(name)
	if err != nil {
		return err
	}
	there := s.At(main.Address.Addr())
	for _, v := range there {
		v.Main = v.Name == name && slices.ContainsFunc(there, func(other Service) bool { return other.Name < name })
		s.Services[v.Name] = v
	}
	return nil
}

// InEffect returns the definitions of all services, by name, with the shared keys as they hold for their addresses.
func (s *State) InEffect() map[string]Definition {
	var stored []Definition
	for _, v := range s.Services {
		stored = append(stored, v.Definition)
	}
	all := make(map[string]Definition, len(stored))
	for _, d := range InEffect(stored) {
		all[d.Name] = d
	}
	return all
}

// InEffect returns definitions with the shared keys as they hold for their addresses.
func InEffect(given []Definition) []Definition {
	all := slices.Clone(given)
	for _, k := range keys {
		if k.Shared == "" {
			continue
		}
		holds := map[netip.Addr]bool{}
		for i := range all {
			holds[all[i].Address.Addr()] = holds[all[i].Address.Addr()] || *k.word(&all[i]) == k.Shared
		}
		for i := range all {
			if holds[all[i].Address.Addr()] {
				k.Set(&all[i], k.Shared)
			}
		}
	}
	return all
}

// After returns the state that a change of services would make.
func (s *State) After(c ChangeServices) (*State, error) {
	return s.Apply(s.Index+1, 0, Command{ChangeServices: &c})
}

// allRead reports whether every node has the code that came with a format.
func (s *State) allRead(format int) bool {
	for _, n := range s.Nodes {
		if n.Reads < format {
			return false
		}
	}
	return true
}
