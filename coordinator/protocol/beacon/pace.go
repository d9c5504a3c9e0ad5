package beacon

import "time"

// Pace has the times of the beacons.
type Pace struct {
	Interval time.Duration // between two beacons to one address
}

// PaceOf slows the beacons down with a long lease, which stands for a slow site.
func PaceOf(lease time.Duration) Pace { return Pace{max(200*time.Millisecond, lease/5)} }

// Suspect is the silence after which a node begins to doubt that a peer's beacons arrive.
func (p Pace) Suspect() time.Duration { return 3 * p.Interval }

// Window is the silence that counts as a fault, if the peer has sent MinLost beacons in it.
func (p Pace) Window() time.Duration { return 5 * p.Interval }

// MinLost is how many beacons in a row must be lost. At 1 % loss that happens once in 10^8 windows.
const MinLost = 4
