package survivor

import (
	"testing"

	"earshot/internal/devtools/beacontest"
)

func TestReleasedBeaconsOfTwoNodes(t *testing.T) {
	key := beacontest.Key(t)
	reaches := map[string]clientContact{"": contactUnreported, "none": contactNever, "earlier": contactEarlier, "now": contactNow}
	for name, s := range beacontest.Survivors() {
		t.Run(name, func(t *testing.T) {
			b := beacon{
				process: s.Process, number: s.Number, heard: beaconID{process: s.HeardProcess, number: s.HeardNumber},
				serves: s.Answers, claims: s.Claims, leads: s.Leads, fit: s.Fit, cleanLink: s.CleanLink, clientContact: reaches[s.Reach],
			}
			beacontest.CheckWritten(t, name, b.encode(key, s.Sender))
			beacontest.CheckRead(t, name, b, func(data []byte) (beacon, bool) {
				got, err := decode(data, key, s.Sender)
				return got, err == nil
			})
		})
	}
}

func TestReleasedBeaconsOfTheLastNode(t *testing.T) {
	abilities := map[string]ability{"": unable, "some": servesSome, "all": servesAll}
	for name, s := range beacontest.Standings() {
		t.Run(name, func(t *testing.T) {
			part := standing{
				claims: s.Claims, begun: s.Begun, reached: s.Reached, hasQuorum: s.HasQuorum, ability: abilities[s.Serves], index: s.Index,
			}
			beacontest.CheckWritten(t, name, part.encode())
			beacontest.CheckRead(t, name, part, decodeStanding)
		})
	}
}
