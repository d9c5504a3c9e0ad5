package beacon

import (
	"testing"
	"time"
)

func TestWhichBeaconEndsAPartitionG3(t *testing.T) {
	pace, now := PaceOf(300*time.Millisecond), time.Now()
	for name, c := range map[string]struct {
		pause time.Duration
		next  Mark
		want  bool
	}{
		"beacons were lost":       {pace.Window(), Mark{7, 100 + MinLost + 1}, true},
		"only a few":              {pace.Window(), Mark{7, 100 + MinLost}, false},
		"only for a moment":       {pace.Window() - 1, Mark{7, 200}, false},
		"the agent stood still":   {time.Minute, Mark{7, 101}, false},
		"the agent has restarted": {time.Minute, Mark{8, 200}, false},
	} {
		last := lastBeacon{Mark: Mark{7, 100}, came: now.Add(-c.pause)}
		if got := last.endsPartition(now, c.next, pace); got != c.want {
			t.Errorf("%s: %v", name, got)
		}
	}
}
