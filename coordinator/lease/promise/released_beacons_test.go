package promise

import (
	"testing"

	"earshot/internal/devtools/beacontest"
)

func TestReleasedBeaconsWithPromises(t *testing.T) {
	for name, s := range beacontest.Promises() {
		t.Run(name, func(t *testing.T) {
			m := message{
				Request: s.Request, Changed: s.Changed, Voters: s.Voters, Lease: s.Lease,
				Index: s.Index, Term: s.Term, Epoch: s.Epoch, Pair: s.Pair,
				Serves: s.Serves, Faulty: s.Faulty, Count: uint8(len(s.Promised)),
				promised: append([]uint64{}, s.Promised...),
			}
			parts := m.encode()
			if len(parts) != 1 {
				t.Fatalf("it takes %d beacons", len(parts))
			}
			beacontest.CheckWritten(t, name, parts[0])
			beacontest.CheckRead(t, name, m, decode)
		})
	}
}
