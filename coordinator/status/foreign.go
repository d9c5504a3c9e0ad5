package status

import (
	"fmt"
	"time"

	"earshot/coordinator/api"
)

// savedPerFrame is a low estimate of what XDP saves of a frame: docs/internals/benchmarks.md has both ways.
// A network card's driver saves more than the virtual cable that was measured.
const savedPerFrame = 280 * time.Nanosecond

// XDPSaves is the part of a processor that `xdp: true` would save a node that does not have it.
func XDPSaves(n api.NodeStatus) float64 {
	if n.XDP {
		return 0
	}
	return float64(n.Foreign) * savedPerFrame.Seconds()
}

// XDPAdvice says what `xdp: true` would save. It is empty if no foreign frames were counted.
func XDPAdvice(n api.NodeStatus) string {
	saves := XDPSaves(n)
	if saves == 0 {
		return ""
	}
	percent := "less than 1 %"
	if saves >= 0.01 {
		percent = fmt.Sprintf("about %.0f %%", 100*saves)
	}
	return fmt.Sprintf("%d frames a second are of other nodes' clients: `xdp: true` would save %s of a CPU", n.Foreign, percent)
}
