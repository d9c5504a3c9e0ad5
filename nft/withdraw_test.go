package nft

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// At the end of the agent, an address stays only as long as the node answers for it.
func TestWithdraw(t *testing.T) {
	for name, c := range map[string]struct {
		own   hashmode.Set
		lease time.Duration
		stays bool
	}{
		"answers":           {own: all16(), lease: time.Hour, stays: true},
		"no buckets":        {own: hashmode.Set{}, lease: time.Hour, stays: false},
		"no lease":          {own: all16(), lease: 0, stays: false},
		"an ordinary lease": {own: all16(), lease: 200 * time.Millisecond, stays: false},
	} {
		t.Run(name, func(t *testing.T) {
			nfttest.EachIP(t, func(t *testing.T, v6 bool) {
				f := newPlaneFixture(t)
				p := f.plane()
				others := nfttest.Web(!v6, all16(), hashmode.Set{}, hashmode.Set{})
				require.NoError(t, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{nfttest.Web(v6, c.own, hashmode.Set{}, hashmode.Set{}), others}}))
				if c.lease > 0 {
					require.NoError(t, p.Lease(time.Now().Add(c.lease)))
				}
				require.NoError(t, p.Withdraw())
				assert.Equal(t, c.stays, strings.Contains(f.traces(), nfttest.SharedIP(v6).String()+"/"), "the address is there")
			})
		})
	}
}
