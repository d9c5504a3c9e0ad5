package segment

import (
	"testing"

	"earshot/internal/devtools/beacontest"
)

func TestReleasedBeaconsOfTheSegmentTest(t *testing.T) {
	for name, s := range beacontest.Segments() {
		t.Run(name, func(t *testing.T) {
			key := beacontest.Key(t)
			if s.Short {
				key = shortKey(key)
			}
			b := beacon{
				server: s.Server, address: s.Address, mark: mark{process: s.Process, number: s.Number}, route: s.Route,
				size: size{full: s.Full, gets: s.GetsFull, sent: s.SentFull}, stalled: s.Stalled, reminders: s.Reminders,
				promises: string(beacontest.Bytes(t, s.Promise)), standing: string(beacontest.Bytes(t, s.Standing)),
			}
			beacontest.CheckWritten(t, name, b.encode(key, beacontest.Bytes(t, s.Survivor)))
			beacontest.CheckRead(t, name, b, func(data []byte) (beacon, bool) { return decode(data, key) })
		})
	}
}
