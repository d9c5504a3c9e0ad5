package clustermac

import (
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/netcheck"
	"earshot/nft/spec"
)

// A Sign is a detector's reason to doubt the cluster MAC of an address.
type Sign struct {
	Address netip.Addr
	Kind    Kind
}

// A Kind is a kind of Sign.
type Kind int

// The kinds.
const (
	None         Kind = iota
	Missed            // the beacons of a peer do not arrive, and no node yields for that
	Lossy             // they arrive with gaps
	GatewayFails      // the gateway keeps asking for the address, or its replies to pings have stopped
	NotLearned        // another host keeps asking, or any host sends to one node's own MAC
)

const (
	// A fault must last for so long, from the start of its first test to the end of its last one. A GatewayFails has
	// shown it for some seconds before.
	usualTime, foreseenTime = 6 * time.Second, 3500 * time.Millisecond
	leastTests              = 3
)

// evidence is what the tests in a row have found for one address. Its methods read no clock.
type evidence struct {
	netcheck.MACFault // of the last test
	since             time.Time
	tests             int
	// obstacle says why the mode has not changed, and what to do.
	obstacle string
}

// withTest returns the evidence after a test. A fault that the test has not found is over.
func withTest(before map[netip.Addr]evidence, began time.Time, faults []netcheck.MACFault) map[netip.Addr]evidence {
	after := map[netip.Addr]evidence{}
	for _, f := range faults {
		e, known := before[f.Address]
		if !known || e.OfSwitch != f.OfSwitch { // a test in which a loss begins or ends may blame the gateway
			e = evidence{since: began}
		}
		f.SomeArrive = f.SomeArrive || e.SomeArrive // clients may be rare
		e.MACFault = f
		e.tests++
		after[f.Address] = e
	}
	return after
}

// isDue reports whether the fault has lasted for long enough to change the mode.
func (e evidence) isDue(now time.Time) bool {
	wait := usualTime
	if e.Foreseen && !e.OfSwitch {
		wait = foreseenTime
	}
	return e.tests >= leastTests && now.Sub(e.since) >= wait
}

func failed(r spec.TestResult) bool { return r.Error != "" }

// absentee is a node that has not taken part in a test, or "".
func absentee(reports []netcheck.Report) string {
	for _, r := range reports {
		if r.Error != "" || slices.ContainsFunc(r.Heard, failed) {
			return r.Node
		}
	}
	return ""
}
