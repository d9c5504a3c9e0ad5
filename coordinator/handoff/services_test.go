package handoff

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A node has an address on one interface, whatever the definitions of its services say.
func TestAnAddressIsOnOneInterface(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	for name, at := range map[string]string{"a": "eth0", "bb": "eth1", "other": "eth0"} {
		d := coordtest.Definition(name, 4)
		if d.Interface = at; name == "other" {
			d.Address = netip.MustParsePrefix("192.0.2.30/24")
		}
		h.Must(cluster.Command{Define: &cluster.Define{Definition: d, Seed: 7}})
	}
	for _, tt := range []struct {
		own  map[string]string
		want []string // of a, bb, other
	}{
		{nil, []string{"eth0", "eth0", "eth0"}},
		{map[string]string{"bb": "lan0"}, []string{"lan0", "lan0", "eth0"}},
		{map[string]string{"a": "lan0", "bb": "lan1", "other": "lan2", "gone": "lan3"}, []string{"lan0", "lan0", "lan2"}},
	} {
		var got []string
		for _, s := range desired(h.State, "a", localFacts{interfaces: tt.own}).Services {
			got = append(got, s.Interface)
		}
		assert.Equal(t, tt.want, got, "the services' interfaces, if the node has %v", tt.own)
	}
}

// New services have no buckets yet, but their rules take time, too.
func TestWhatAKernelHasToWrite(t *testing.T) {
	ruleset := func(services int, own hashmode.Set) (rs spec.Ruleset) {
		for i := range services {
			rs.Services = append(rs.Services, spec.Service{Name: fmt.Sprint("web", i), Own: own})
		}
		return rs
	}
	none, some := hashmode.Set{}, hashmode.Range(0, 9)
	for what, c := range map[string]struct {
		before, now spec.Ruleset
		least, most int
	}{
		"nothing":       {before: ruleset(50, some), now: ruleset(50, some)},
		"buckets":       {before: ruleset(50, none), now: ruleset(50, some), least: 500, most: 500},
		"more services": {before: ruleset(1, none), now: ruleset(50, none), least: 5000, most: 20_000},
	} {
		if n := changedBuckets(c.before, c.now); n < c.least || n > c.most {
			t.Errorf("%s: %d, want %d to %d", what, n, c.least, c.most)
		}
	}
}

func TestTheConfigNamesTheInterfacesOfInitialServices(t *testing.T) {
	n, h, _ := mixedSite(t)
	c, web := n.shared.Config, h.State.Services["web"].Definition
	web.Interface = "bond7"
	c.Initial = []cluster.Definition{web}
	assert.Equal(t, []string{"bond7", "bond7"}, New(c).Interfaces(h.State), "interfaces")
}
