package spec

import (
	"errors"
	"fmt"
	"slices"
)

var errInvalid = errors.New("invalid ruleset")

// Check returns an error if no kernel could do what the ruleset says.
func (rs Ruleset) Check() error {
	names := map[string]bool{}
	for _, s := range rs.Services {
		if names[s.Name] {
			return fmt.Errorf("%w: two services named %q", errInvalid, s.Name)
		}
		names[s.Name] = true
		if err := s.Check(); err != nil {
			return fmt.Errorf("service %q: %w", s.Name, err)
		}
	}
	_, err := Addresses(rs.Services)
	return err
}

// maxName keeps the names of sets and chains below the 128 bytes that the kernel allows.
const maxName = 100

// Check returns an error if no kernel could serve the service.
func (s Service) Check() error {
	if !validName(s.Name) {
		return fmt.Errorf("%w: name must start with a letter and have only letters, digits, '_', '-' and '.', at most %d", errInvalid, maxName)
	}
	if !s.Address.IsValid() {
		return fmt.Errorf("%w: no address", errInvalid)
	}
	if s.Address.Is4In6() || s.Address.Zone() != "" || s.Address.IsUnspecified() || s.Address.IsMulticast() {
		return fmt.Errorf("%w: address %s", errInvalid, s.Address)
	}
	if s.Interface == "" || len(s.Interface) > MaxInterface {
		return fmt.Errorf("%w: interface %q", errInvalid, s.Interface)
	}
	if len(s.MAC) != 6 {
		return fmt.Errorf("%w: cluster MAC %q is not an Ethernet address", errInvalid, s.MAC)
	}
	if Stealth(s.MAC) && s.MAC[0]&2 == 0 {
		return fmt.Errorf("%w: stealth MAC %s may be that of a device; take a locally administered one, as in 02:…", errInvalid, s.MAC)
	}
	if err := s.Hash.Validate(); err != nil {
		return fmt.Errorf("%w: %w", errInvalid, err)
	}
	if s.Hash.Seed == 0 {
		// The kernel would choose a seed of its own, and every node would hash differently.
		return fmt.Errorf("%w: hash seed 0", errInvalid)
	}
	for i, p := range s.Ports {
		if whole := p.Protocol.Portless() && p.End() == 0 && !s.Hash.Mode.SourcePort(); !whole && !p.Protocol.HasPorts() {
			return fmt.Errorf("%w: port %d of protocol %d", errInvalid, p.Number, p.Protocol)
		}
		if p.Last != 0 && p.Last <= p.Number {
			return fmt.Errorf("%w: ports %d to %d", errInvalid, p.Number, p.Last)
		}
		if slices.ContainsFunc(s.Ports[:i], p.Meets) {
			return fmt.Errorf("%w: %s is named twice", errInvalid, p)
		}
	}
	if err := s.Relay.check(s.Hash.Buckets); err != nil {
		return err
	}
	return s.checkBuckets()
}

func (s Service) checkBuckets() error {
	all := s.Concerned()
	if all.Len() != s.Own.Len()+s.TakenOver.Len()+s.Draining.Len()+s.TakingOver.Len() {
		return fmt.Errorf("%w: a bucket is in two of own, inherit, drain and take", errInvalid)
	}
	if !s.Spared.Within(s.Own) || !s.Fenced.Within(s.Draining) {
		return fmt.Errorf("%w: a spared bucket is not own, or a fenced one does not drain", errInvalid)
	}
	for _, last := range all.Union(s.Successor).Ranges() {
		if int(last) >= s.Hash.Buckets {
			return fmt.Errorf("%w: bucket %d of %d", errInvalid, last, s.Hash.Buckets)
		}
	}
	return nil
}

// MaxInterface is IFNAMSIZ without the closing zero byte.
const MaxInterface = 15

// validName reports whether nft can print the name and read it again.
func validName(name string) bool {
	for i, r := range name {
		letter := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z'
		if !letter && (i == 0 || !(r >= '0' && r <= '9' || r == '_' || r == '-' || r == '.')) {
			return false
		}
	}
	return name != "" && len(name) <= maxName
}
