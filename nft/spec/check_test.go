package spec

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/hashmode"
)

// sound is a service that any kernel can serve.
func sound() Service {
	addr := netip.MustParseAddr("192.168.56.20")
	return Service{
		Name: "web", Address: addr, Interface: "eth1", MAC: DefaultMAC(addr),
		Hash:  hashmode.Spec{Mode: hashmode.SourceIPSourcePort, Buckets: 16, Seed: 0x12345678},
		Ports: []Port{{Protocol: TCP, Number: 80}, {Protocol: UDP, Number: 80}},
		Own:   hashmode.Range(0, 15),
	}
}

func TestInvalidRulesets(t *testing.T) {
	change := func(f func(s *Service)) []Service {
		s := sound()
		f(&s)
		return []Service{s}
	}
	second := func(f func(s *Service)) []Service {
		s := sound()
		s.Name, s.Ports = "zwei", []Port{{Protocol: TCP, Number: 443}}
		f(&s)
		return []Service{sound(), s}
	}
	for name, services := range map[string][]Service{
		"no name":        change(func(s *Service) { s.Name = "" }),
		"name":           change(func(s *Service) { s.Name = "a b" }),
		"twice":          {sound(), sound()},
		"no address":     change(func(s *Service) { s.Address = netip.Addr{} }),
		"interface":      change(func(s *Service) { s.Interface = "sixteen-letters-" }),
		"MAC":            change(func(s *Service) { s.MAC = net.HardwareAddr{1} }),
		"mode":           change(func(s *Service) { s.Hash.Mode = "" }),
		"seed":           change(func(s *Service) { s.Hash.Seed = 0 }),
		"protocol":       change(func(s *Service) { s.Ports = []Port{{Protocol: 1, Number: 1}} }),
		"empty range":    change(func(s *Service) { s.Ports = []Port{{Protocol: TCP, Number: 9, Last: 8}} }),
		"port twice":     change(func(s *Service) { s.Ports = []Port{{Protocol: TCP, Number: 80, Last: 90}, {Protocol: TCP, Number: 85}} }),
		"bucket":         change(func(s *Service) { s.Own = hashmode.NewSet(16) }),
		"two states":     change(func(s *Service) { s.Draining = hashmode.NewSet(1) }),
		"overlap":        second(func(s *Service) { s.Ports = []Port{{Protocol: UDP, Number: 80}} }),
		"mapped":         change(func(s *Service) { s.Address = netip.MustParseAddr("::ffff:192.168.56.20") }),
		"multicast":      change(func(s *Service) { s.Address = netip.MustParseAddr("ff15::20") }),
		"device's MAC":   change(func(s *Service) { s.MAC = net.HardwareAddr{0, 0x1b, 0x21, 0, 1, 1} }),
		"all and some":   second(func(s *Service) { s.Ports = nil }),
		"two MACs":       second(func(s *Service) { s.MAC = net.HardwareAddr{1, 0, 0x5e, 0, 1, 1} }),
		"two interfaces": second(func(s *Service) { s.Interface = "eth2" }),
	} {
		assert.ErrorIs(t, (Ruleset{Index: 1, Services: services}).Check(), errInvalid, name)
	}
	assert.NoError(t, (Ruleset{Services: second(func(*Service) {})}).Check(), "a sound ruleset")
}
