package queue

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/nft/spec"
)

// Packets that wait are dropped when the buckets of their address get another meaning, and only then.
func TestBucketsKeepTheirMeaningUnderTheSameMainService(t *testing.T) {
	addr := netip.MustParseAddr("192.0.2.20")
	ruleset := func(main bool) spec.Ruleset {
		return spec.Ruleset{Services: []spec.Service{
			{Name: "api", Address: addr, Ports: []spec.Port{{Protocol: spec.TCP, Number: 8080}}},
			{Name: "web", Address: addr, Ports: []spec.Port{{Protocol: spec.TCP, Number: 80}}, Main: main},
		}}
	}
	shared, err := spec.ByAddress(ruleset(true).Services)
	require.NoError(t, err)
	q := Queue{byAddr: shared}
	if same, other := q.sameBuckets(ruleset(true), addr), q.sameBuckets(ruleset(false), addr); !same || other {
		t.Errorf("the same buckets: %v under the same main service, %v under another", same, other)
	}
}
