package hashmode

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// fakeService is a service with a name and its ports.
type fakeService struct {
	name  string
	ports []string
}

func (s fakeService) NamedPorts() []string { return s.ports }
func (s fakeService) Spec() Spec           { return Spec{Mode: SourceIPSourcePort, Buckets: 8} }

func TestDecide(t *testing.T) {
	byPort, bySource := SourceIPSourcePort, SourceIP
	both := []fakeService{{"dns", []string{"udp/53"}}, {"web", []string{"tcp/80", "tcp/443"}}}
	for _, c := range []struct {
		what     string
		services []fakeService
		port     string
		hasPorts bool
		want     string
		mode     Mode
	}{
		{what: "a port of the second service", services: both, port: "tcp/443", hasPorts: true, want: "web", mode: byPort},
		{what: "a port in a range", services: []fakeService{{"dns", []string{"udp/53"}}, {"media", []string{"udp/8000-8999"}}}, port: "udp/8999",
			hasPorts: true, want: "media", mode: byPort},
		{what: "a port behind a range", services: []fakeService{{"dns", []string{"udp/53"}}, {"media", []string{"udp/8000-8999"}}}, port: "udp/9000",
			hasPorts: true, want: "dns", mode: bySource},
		{what: "a port that no service names", services: both, port: "tcp/22", hasPorts: true, want: "dns", mode: bySource},
		{what: "a packet without ports", services: both, want: "dns", mode: bySource},
		{what: "any port of a service that names none", services: []fakeService{{"all", nil}}, port: "tcp/22", hasPorts: true, want: "all", mode: byPort},
		{what: "a packet without ports to such a service", services: []fakeService{{"all", nil}}, want: "all", mode: bySource},
		{what: "an address without services", port: "tcp/22", hasPorts: true},
	} {
		service, spec := Decide(c.services, c.port, c.hasPorts)
		if service.name != c.want || spec.Mode != c.mode {
			t.Errorf("%s: decided by %q in mode %q, want %q in mode %q", c.what, service.name, spec.Mode, c.want, c.mode)
		}
	}
}

func TestOverlap(t *testing.T) {
	for _, c := range []struct {
		a, b, both []string
		all        bool
	}{
		{a: []string{"tcp/80"}, b: []string{"udp/80"}},
		{a: []string{"tcp/80", "udp/53"}, b: []string{"udp/53", "tcp/443"}, both: []string{"udp/53"}},
		{a: []string{"tcp/80-90", "udp/53"}, b: []string{"tcp/90-95"}, both: []string{"tcp/80-90"}},
		{a: []string{"tcp/80-90"}, b: []string{"tcp/91", "udp/85"}},
		{a: nil, b: []string{"tcp/80"}, all: true},
		{a: []string{"tcp/80"}, b: nil, all: true},
	} {
		both, all := Overlap(c.a, c.b)
		if !slices.Equal(both, c.both) || all != c.all {
			t.Errorf("%q and %q overlap in %q (every port: %v), want %q (%v)", c.a, c.b, both, all, c.both, c.all)
		}
	}
}

// The log must mean the same to every release, so the two may never differ.
func TestDeciderAgreesWithDecide(t *testing.T) {
	texts := []string{"", "*", "esp", "gre", "tcp/0", "tcp/1", "tcp/2", "tcp/02", "tcp/3", "tcp/1-2", "tcp/2-4", "tcp/4-65535", "tcp/65535", "udp/2", "udp/1-3"}
	random := rand.New(rand.NewPCG(1, 2))
	for range 2000 {
		services := make([]fakeService, random.IntN(4))
		for i := range services {
			services[i].name = fmt.Sprint(i)
			for range random.IntN(3) {
				services[i].ports = append(services[i].ports, texts[random.IntN(len(texts))])
			}
		}
		decide := Decider(services)
		for _, port := range texts {
			for _, hasPorts := range []bool{true, false} {
				want, wantSpec := Decide(services, port, hasPorts)
				got, spec := decide(port, hasPorts)
				if got.name != want.name || spec != wantSpec {
					t.Fatalf("%q among %v: %s with %v, want %s with %v", port, services, got.name, spec, want.name, wantSpec)
				}
			}
		}
	}
}
