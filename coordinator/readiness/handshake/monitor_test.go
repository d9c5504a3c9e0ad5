package handshake

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/nft/spec"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

// oneClient is the network and the readiness of a node that gets a SYN in each step.
type oneClient struct {
	Network
	Readiness
	faults cause.Faults
}

func (oneClient) Sightings() []spec.Sighting { return []spec.Sighting{{Flow: flowOf(1, spec.TCP)}} }

func (oneClient) Questions() []spec.Question { return nil }

func (c oneClient) Faults() (cause.Faults, map[string]bool) { return c.faults, nil }

func (oneClient) Has(string, cause.Cause) bool { return true }

func (oneClient) EndHoldDown(string, cause.Cause, bool) {}

func monitorOf(faults cause.Faults) *Monitor {
	st := &cluster.State{}
	m := New(Config{
		Network: oneClient{}, Ready: oneClient{faults: faults}, State: func() *cluster.State { return st },
		HasLease: func() bool { return true }, Alone: func() bool { return false }, Released: func() uint64 { return 1 },
	})
	m.state, m.stepped = st, time.Now()
	m.survey.open = true // so that no step asks a peer
	return m
}

// Two idle steps would leave out the clients of 2 s, which is all the time that they have to speak for a route (F4).
func TestSamplesThatAreLeftOutEndTheIdlePaceH1(t *testing.T) {
	m := monitorOf(nil)
	assert.True(t, m.step(t.Context()))
	assert.Empty(t, m.samples)
}

func TestAFailingCheckEndsTheWatch(t *testing.T) {
	for text, watched := range map[string]bool{"": true, "404": false} {
		m := monitorOf(cause.Faults{"web": {Cause: cause.Check, Text: text}})
		web := &service{name: "web", owns: true, at: &address{}, jobRunning: true}
		m.services = map[string]*service{"web": web}
		m.step(t.Context())
		assert.Equal(t, watched, !web.ownsSince.IsZero(), text)
	}
}
