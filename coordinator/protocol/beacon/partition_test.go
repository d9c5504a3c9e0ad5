package beacon

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestWhichBeaconEndsAPartitionG3(t *testing.T) {
	pace, now := PaceOf(300*time.Millisecond), time.Now()
	for name, c := range map[string]struct {
		pause time.Duration
		next  Mark
		want  bool
	}{
		"beacons were lost":       {pause: pace.Window(), next: Mark{7, 100 + MinLost + 1}, want: true},
		"only a few":              {pause: pace.Window(), next: Mark{7, 100 + MinLost}, want: false},
		"only for a moment":       {pause: pace.Window() - 1, next: Mark{7, 200}, want: false},
		"the agent stood still":   {pause: time.Minute, next: Mark{7, 101}, want: false},
		"the agent has restarted": {pause: time.Minute, next: Mark{8, 200}, want: false},
	} {
		last := lastBeacon{Mark: Mark{7, 100}, came: now.Add(-c.pause)}
		assert.Equal(t, c.want, last.endsPartition(now, c.next, pace), name)
	}
}
