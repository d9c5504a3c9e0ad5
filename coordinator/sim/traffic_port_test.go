package sim

import (
	"time"

	"earshot/nft/spec"
)

// Traffic implements coordinator.Kernel. Only a shutdown decides by these counters, so they are shown only then.
func (k kernelPort) Traffic() (map[string]spec.Traffic, error) {
	n := k.node()
	if !n.shutsDown.Load() {
		return nil, nil
	}
	tm := n.sim.traffic
	tm.mu.Lock()
	defer tm.mu.Unlock()
	all := map[string]spec.Traffic{}
	t := tm.table(n)
	for service, packets := range t.accepted {
		t.idle[service] = time.Since(t.lastPacket[service])
		all[service] = spec.Traffic{PacketsIn: packets}
	}
	return all, nil
}
