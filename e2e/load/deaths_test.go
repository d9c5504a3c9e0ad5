package load

import (
	"testing"
	"time"
)

func TestADeathInAClaimCountsFromTheLeadersStepK4(t *testing.T) {
	const log = `time=2027-01-02T22:04:05.878Z level=DEBUG msg="committed a step of the claim of a node that has taken over all buckets" node=n2
time=2027-01-02T22:04:06.160Z level=DEBUG msg="committed a step of the claim of a node that has taken over all buckets" node=n2
time=2027-01-02T22:04:06.183Z level=WARN msg="n1 failed" event=fail node=n1
time=2027-01-02T22:04:09.000Z level=WARN msg="n3 failed" event=fail node=n3
`
	d := deaths{}
	d.addEntered(log)
	step := time.Date(2027, 1, 2, 22, 4, 6, 160e6, time.UTC)
	if len(d) != 1 || len(d["n1"]) != 1 || !d["n1"][0].Equal(step) {
		t.Errorf("deaths %v, want only that of n1 at %v", d, step)
	}
}
