package handoff

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
)

// One bucket of a large service moves, beside others that stay: what an agent does for it, without the
// kernel's part.
func BenchmarkOneBucketMoves(b *testing.B) {
	for _, services := range []int{1, 5, 50} {
		b.Run(fmt.Sprint(services), func(b *testing.B) {
			h := coordtest.NewHistory(b)
			h.Join("a", 1)
			h.Join("b", 1)
			h.Define("web", hashmode.MaxBuckets)
			for i := range services - 1 {
				h.Define(strings.Repeat("x", 4+i), hashmode.MaxBuckets) // each name's length is its port
			}
			for len(h.Replan()) > 0 {
			}
			n := newNode("a", protocol.Timing{}, h, &coordtest.ModelKernel{}, &fakeDeps{granted: true})
			for i := 0; b.Loop(); i++ {
				h.Pin(fmt.Sprint(i%1000), string("ba"[i/1000%2]))
				n.shared.Board.Learn(coordtest.Released("b", int(h.State.Index)))
				require.NoError(b, n.applier.apply())
			}
		})
	}
}
