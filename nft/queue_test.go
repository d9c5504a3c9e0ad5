package nft

import (
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// What happens to each kind of packet in each state of its bucket, if the rules queue packets (rule
// P24).
func TestVerdictTableWithQueueP24(t *testing.T) { nfttest.EachIP(t, verdictTableWithQueue) }

func verdictTableWithQueue(t *testing.T, v6 bool) {
	const bucket = 5
	states := map[string]map[string]string{
		"own": {
			"known": "pass", "known SYN": "pass", "SYN": "pass", "options": "pass", "mid-stream": "pass", "UDP": "pass", "known UDP": "pass",
			"echo": "pass", "ESP": "pass", "other port": "pass", "fragments": "pass", "related error": "pass", "error": "drop"},
		"inherit": {
			"known": "pass", "known SYN": "pass", "SYN": "pass", "options": "pass", "mid-stream": "drop", "UDP": "hold", "known UDP": "pass",
			"echo": "hold", "ESP": "hold", "other port": "hold", "fragments": "hold", "related error": "pass", "error": "drop"},
		"take": {
			"known": "pass", "known SYN": "hold", "SYN": "hold", "options": "hold", "mid-stream": "drop", "UDP": "hold", "known UDP": "pass",
			"echo": "hold", "ESP": "hold", "other port": "hold", "fragments": "hold", "related error": "pass", "error": "drop"},
		"drain": {
			"known": "pass", "known SYN": "drop", "SYN": "drop", "options": "drop", "mid-stream": "drop", "UDP": "drop", "known UDP": "pass",
			"echo": "drop", "ESP": "drop", "other port": "drop", "fragments": "drop", "related error": "pass", "error": "drop"},
		"foreign": {
			"known": "drop", "known SYN": "drop", "SYN": "drop", "options": "drop", "mid-stream": "drop", "UDP": "drop", "known UDP": "drop",
			"echo": "drop", "ESP": "drop", "other port": "drop", "fragments": "drop", "related error": "pass", "error": "drop"},
	}
	for state, want := range states {
		t.Run(state, func(t *testing.T) {
			f := newPlaneFixture(t)
			p := f.plane()
			f.Serve()
			leased(t, p, 1, nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{}))
			o := f.Observer()
			spec := ownAll().Hash
			known, other := nfttest.ClientOf(v6, spec, bucket, 0), nfttest.ClientOf(v6, spec, bucket, 1)
			data := f.Handshake(o, known)
			require.Equal(t, 1, o.Passed(nfttest.UDPTo(known, 80)), "the flow that is to be known was not opened")
			k := f.Keep(p)
			require.NoError(t, p.Apply(nfttest.WithQueue(2, nfttest.InState(v6, state, bucket))))
			kinds := packets(known, other)
			kinds["known"], kinds["ESP"] = data, nfttest.ESPTo(other)
			for _, name := range slices.Sorted(maps.Keys(kinds)) {
				got, held := k.Send(o, kinds[name])
				assert.Equal(t, want[name], got, name)
				for _, h := range held {
					opens := name == "SYN" || name == "known SYN" || name == "options"
					if h.Service != f.serviceName(v6) || h.Bucket != bucket || h.Opens != opens || h.Flow != kinds[name].Flow() {
						t.Errorf("%s is held as %+v", name, h)
					}
				}
			}
		})
	}
}

func (f *planeFixture) serviceName(v6 bool) string {
	return nfttest.Web(v6, hashmode.Set{}, hashmode.Set{}, hashmode.Set{}).Name
}

// The rules change between the two forms in place.
func TestRulesWithAndWithoutQueue(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	s := holding(nfttest.Web(false, hashmode.Range(0, 7), hashmode.Range(8, 9), hashmode.Range(10, 11)))
	for i := range 4 {
		rs := spec.Ruleset{Index: uint64(i + 1), QueuePackets: i%2 == 1, Services: []spec.Service{s}}
		require.NoError(t, p.Apply(rs))
		f.assertKernelHas(rs)
		if i%2 == 1 { // another process finds it so
			require.NoError(t, f.plane().Apply(rs))
			f.assertKernelHas(rs)
		}
	}
}
