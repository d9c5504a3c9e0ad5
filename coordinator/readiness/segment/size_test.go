package segment

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol/beacon"
)

// All ports drop full frames from the same moment. The nodes send theirs at different times, so one node's count may be
// ahead of another's by one, and the news of that count takes a beacon.
func TestANodeStopsReportingFullBeaconsBeforeAPeerBlamesItselfN7(t *testing.T) {
	after := func(missed uint8) fullBeacons {
		return fullBeacons{}.note(beacon.Size{Full: true}, true).note(beacon.Size{Sent: missed}, false)
	}
	assert.False(t, after(fullLost).lost)
	assert.True(t, after(fullLost+1).lost)
	assert.False(t, after(fullLost-1).recent, "a peer that is two behind")
	assert.True(t, after(fullLost-2).recent, "a lossy link")
	assert.True(t, after(fullLost).got, "its own verdict comes no sooner")
}
