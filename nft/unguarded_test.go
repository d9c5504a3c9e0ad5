package nft

import (
	"strings"
	"testing"

	"github.com/google/nftables"
	"github.com/stretchr/testify/require"

	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// After `nft flush ruleset`, a node with the virtual IP answers every client. So the address goes whenever
// its rules do not come back.
func TestAddressNeverStaysWithoutRules(t *testing.T) {
	t.Parallel()
	for name, next := range map[string]func(t *testing.T, f *planeFixture, p *Plane){
		"the service is removed": func(t *testing.T, _ *planeFixture, p *Plane) {
			require.NoError(t, p.Apply(spec.Ruleset{Index: 6, Services: []spec.Service{other()}}))
		},
		"the node has the address of its own, too": func(t *testing.T, f *planeFixture, p *Plane) {
			f.Node.Address("lo", nfttest.SharedIP(false).String()+"/8")
			require.Error(t, p.Apply(spec.Ruleset{Index: 6, Services: []spec.Service{ownAll()}}))
		},
		"the map is too old": func(t *testing.T, _ *planeFixture, p *Plane) {
			require.Error(t, p.Apply(spec.Ruleset{Index: 4, Services: []spec.Service{ownAll()}}))
		},
		"the ruleset is invalid": func(t *testing.T, _ *planeFixture, p *Plane) {
			require.Error(t, p.Apply(spec.Ruleset{Index: 6, Services: []spec.Service{ownAll(), ownAll()}}))
		},
		"the next agent has no map yet": func(_ *testing.T, f *planeFixture, _ *Plane) { f.watch(f.plane()) },
	} {
		t.Run(name, func(t *testing.T) {
			f := newPlaneFixture(t)
			p := f.plane()
			leased(t, p, 5, ownAll())
			f.flushRuleset()
			p.Resync()
			next(t, f, p)
			if got := f.traces(); strings.Contains(got, nfttest.SharedIP(false).String()+"/32") || f.IsMember(ownAll().MAC) {
				t.Errorf("left behind: %s", got)
			}
		})
	}
}

// An agent without a map keeps the address that its predecessor left, until the rules stop working.
func TestLeftoverAddressStaysWithItsRules(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	leased(t, f.plane(), 5, ownAll())
	there := func() bool { return strings.Contains(f.traces(), nfttest.SharedIP(false).String()+"/32") }
	p := f.plane()
	f.watch(p)
	require.Error(t, p.Apply(spec.Ruleset{Index: 4, Services: []spec.Service{ownAll()}}))
	require.True(t, there(), "the address is gone although it has its rules")
	f.change(func(c *nftables.Conn) { c.FlushTable(inet()) })
	nfttest.Eventually(t, "the address is gone", func() bool { return !there() })
}
