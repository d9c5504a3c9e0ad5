package importer

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"earshot/cmd/earshot/config"
	"earshot/hashmode"
)

// examine has the agent's own rules judge the draft. What they refuse is left out, with a note.
func (d *draft) examine() {
	d.nameServices()
	// To parse a config has a high fixed cost, and takes quadratic time for many services.
	const batch = 25
	passed := map[*service]bool{}
	for some := range slices.Chunk(d.services, batch) {
		ok := judge(some...) == nil
		for _, s := range some {
			passed[s] = ok
		}
	}
	accepted := map[netip.Addr][]*service{}
	isNode := maps.Clone(d.machines)
	for _, s := range d.services {
		for _, ip := range s.nodes {
			isNode[ip] = isNode[ip] || s.doubt == ""
		}
	}
	d.services = slices.DeleteFunc(d.services, func(s *service) bool {
		err := s.examine(passed[s] || judge(s) == nil)
		if err == nil && !s.address.IsUnspecified() {
			err = s.fitsBeside(accepted[s.address])
		}
		if isNode[s.address] {
			err = fmt.Errorf("%s is also the address of a server: a virtual IP may belong to no machine", s.address)
		}
		if err != nil {
			d.refuse(s.from, "%w", err)
			return true
		}
		if len(s.checks) == 0 {
			s.note(s.from, "", noCheck)
		}
		accepted[s.address] = append(accepted[s.address], s)
		return false
	})
}

// examine leaves out the keys and checks that the agent refuses, unless the whole has passed. It fails
// if the rest is no service.
func (s *service) examine(passed bool) error {
	if len(s.checks) > mostChecks {
		s.note(s.from, "", fmt.Sprintf("has more than %d checks: the others are left out", mostChecks))
		s.checks = s.checks[:mostChecks]
	}
	if passed {
		return nil
	}
	bare := service{from: s.from, name: s.name, address: s.address, length: s.length, iface: s.iface}
	if err := judge(&bare); err != nil {
		return err
	}
	isRefused := func(part service) bool {
		err := judge(&part)
		if err != nil {
			s.note(s.from, clean(err.Error()), "TODO: left out, because Earshot refuses it")
		}
		return err != nil
	}
	s.checks = slices.DeleteFunc(s.checks, func(check string) bool {
		part := bare
		part.checks = []string{check}
		return isRefused(part)
	})
	for _, k := range s.keys { // a key may need an earlier one
		bare.keys = append(bare.keys, k)
		if isRefused(bare) {
			bare.keys = bare.keys[:len(bare.keys)-1]
		}
	}
	s.keys = bare.keys
	return nil
}

// fitsBeside says why a service cannot share its address with others. The agent has the same rules,
// but to parse all services again for each new one would take quadratic time.
func (s *service) fitsBeside(others []*service) error {
	for _, o := range others {
		if port := commonPort(s, o); port != "" {
			return fmt.Errorf("%s of %s belongs to the service from %s already", port, s.address, o.from.at())
		}
	}
	if len(others) > 0 {
		s.iface, s.length = others[0].iface, others[0].length
	}
	return nil
}

// commonPort returns a port that two services have, or "".
func commonPort(s, o *service) string {
	a, b := s.ports, o.ports
	if len(a) == 0 || len(b) == 0 {
		return "a port"
	}
	for len(a) > 0 && len(b) > 0 {
		switch {
		case a[0].Meets(b[0]):
			return a[0].String()
		case comparePorts(a[0], b[0]) < 0:
			a = a[1:]
		default:
			b = b[1:]
		}
	}
	return ""
}

// judge returns the first fault that the agent finds in some services, each taken by itself.
func judge(services ...*service) error {
	var text strings.Builder
	text.WriteString("listen: lo\npeers: [127.0.0.1]\nservices:\n")
	for i, original := range services {
		s := *original
		s.name, s.notes = fmt.Sprintf("imported%d", i), notes{}
		// parsePorts has read the real ports by the agent's rules. These keep the services apart.
		s.ports = []hashmode.Ports{{Protocol: "tcp", First: uint16(i + 1), Last: uint16(i + 1)}}
		if s.address.IsUnspecified() {
			s.address = netip.AddrFrom4([4]byte{192, 0, 2, 20}) // until the user writes it
		}
		s.write(&text)
	}
	_, err := config.Parse("", []byte(text.String()))
	var faults *config.Error
	if !errors.As(err, &faults) {
		return err
	}
	for _, fault := range faults.Unwrap() {
		if _, after, found := strings.Cut(fault.Error(), "services.imported"); found {
			return errors.New(clean(strings.TrimLeft(after, "0123456789.: ")))
		}
		// Parse also reads EARSHOT_… variables. Their faults say nothing about this service.
		if !strings.Contains(fault.Error(), "EARSHOT_") && !strings.Contains(fault.Error(), "services.") {
			return fault
		}
	}
	return nil
}
