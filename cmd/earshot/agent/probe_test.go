package agent

import (
	"errors"
	"net/netip"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/cmd/earshot/hint"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

func TestProbeFailure(t *testing.T) {
	fine := []spec.Finding{{Severity: spec.OK, What: "nf_tables"}, {Severity: spec.Warn, What: "rp_filter is 1", Fix: "set it to 2"}}
	assert.NoError(t, probeFailure(fine), "refused")
	for want, f := range map[string]spec.Finding{
		"nf_tables hash: no":                             {What: "nf_tables hash", Err: errors.New("no")},
		"service web: interface eth1: no such interface": {Service: "web", What: "interface eth1", Err: errors.New("interface eth1: no such interface")},
		"service web: definition":                        {Service: "web", What: "definition"},
	} {
		f.Severity, f.Fix = spec.Fail, "mend it"
		err := probeFailure(append(fine, f))
		if err == nil || err.Error() != want || hint.Of(err) != "mend it" || f.Err != nil && !errors.Is(err, f.Err) {
			t.Errorf("got %v, hint %q, want %s", err, hint.Of(err), want)
		}
	}
}

// A node starts without some of its addresses. It does not start without all of them, with a
// fault that concerns all services, or if another host uses an address.
func TestStartFailure(t *testing.T) {
	services := []cluster.Definition{
		{Name: "dns", Address: netip.MustParsePrefix("192.168.56.20/24")}, {Name: "web", Address: netip.MustParsePrefix("192.168.56.20/24")},
		{Name: "mail", Address: netip.MustParsePrefix("192.168.56.30/24")},
	}
	finding := func(service string, err error) spec.Finding {
		return spec.Finding{Service: service, Severity: spec.Fail, What: "it", Err: err}
	}
	dns, mail := finding("dns", spec.ErrNoInterface), finding("mail", syscall.ENETDOWN)
	for name, tt := range map[string]struct {
		findings []spec.Finding
		deferred int
		fails    bool
	}{
		"fine":               {findings: []spec.Finding{{Service: "web", Severity: spec.Warn}, {Severity: spec.OK}}, deferred: 0, fails: false},
		"one address":        {findings: []spec.Finding{dns}, deferred: 1, fails: false},
		"own address":        {findings: []spec.Finding{finding("mail", spec.ErrOwnAddress)}, deferred: 1, fails: false},
		"all addresses":      {findings: []spec.Finding{dns, mail}, deferred: 0, fails: true},
		"the kernel":         {findings: []spec.Finding{mail, finding("", spec.ErrNoInterface)}, deferred: 1, fails: true},
		"a stranger":         {findings: []spec.Finding{finding("mail", errors.New("taken"))}, deferred: 0, fails: true},
		"no Ethernet at all": {findings: []spec.Finding{finding("mail", &spec.UnsupportedError{})}, deferred: 0, fails: true},
	} {
		later, err := startFailure(tt.findings, services)
		if len(later) != tt.deferred || (err != nil) != tt.fails {
			t.Errorf("%s: %d to come later, %v", name, len(later), err)
		}
	}
}

// Package nft can read all that a valid config has.
func TestKernelServices(t *testing.T) {
	d := cluster.Definition{
		Name: "web", Address: netip.MustParsePrefix("192.168.56.20/24"), Interface: "eth1", Hash: hashmode.SourceIP,
		Ports: []string{"tcp/80", "udp/53"}, Buckets: 16, MAC: "01:00:5e:28:38:14",
	}
	got := kernelServices([]cluster.Definition{d})
	if len(got) != 1 || got[0].MAC.String() != d.MAC || got[0].Hash.Seed == 0 {
		t.Fatalf("got %+v", got)
	}
	assert.Equal(t, []spec.Port{{Protocol: spec.TCP, Number: 80}, {Protocol: spec.UDP, Number: 53}}, got[0].Ports, "ports")
}
