package beacon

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
			b := Beacon{
				Server: s.Server, Address: s.Address, Process: s.Process, Number: s.Number, Route: s.Route,
				Size: Size{Full: s.Full, Gets: s.GetsFull, Sent: s.SentFull}, stalled: s.Stalled, reminders: s.Reminders,
				promises: string(beacontest.Bytes(t, s.Promise)), standing: string(beacontest.Bytes(t, s.Standing)),
			}
			beacontest.CheckWritten(t, name, b.encode(key, beacontest.Bytes(t, s.Survivor)))
			beacontest.CheckRead(t, name, b, func(data []byte) (Beacon, bool) { return decode(data, key) })
		})
	}
}
