package hashmode

import (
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
		{"a port of the second service", both, "tcp/443", true, "web", byPort},
		{"a port in a range", []fakeService{{"dns", []string{"udp/53"}}, {"media", []string{"udp/8000-8999"}}}, "udp/8999", true, "media", byPort},
		{"a port behind a range", []fakeService{{"dns", []string{"udp/53"}}, {"media", []string{"udp/8000-8999"}}}, "udp/9000", true, "dns", bySource},
		{"a port that no service names", both, "tcp/22", true, "dns", bySource},
		{"a packet without ports", both, "", false, "dns", bySource},
		{"any port of a service that names none", []fakeService{{"all", nil}}, "tcp/22", true, "all", byPort},
		{"a packet without ports to such a service", []fakeService{{"all", nil}}, "", false, "all", bySource},
		{"an address without services", nil, "tcp/22", true, "", ""},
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
