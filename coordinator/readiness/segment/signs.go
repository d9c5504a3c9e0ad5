package segment

import "earshot/coordinator/readiness/clustermac"

// Signs are the reasons to test the cluster MACs: beacons are lost, and no node yields for that.
func (m *Monitor) Signs() (all []clustermac.Sign) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, p := range m.paths {
		switch {
		case p.unicast || p.Single() || p.faulty():
		case p.misses:
			all = append(all, clustermac.Sign{Address: p.Addr, Kind: clustermac.Missed})
		case p.lossy():
			all = append(all, clustermac.Sign{Address: p.Addr, Kind: clustermac.Lossy})
		}
	}
	return all
}
