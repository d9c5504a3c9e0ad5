package handshake

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/internal/cause"
	"earshot/nft/spec"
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

func monitorOf(faults cause.Faults, suspect map[string]bool) *Monitor {
	st := &cluster.State{}
	m := New(Config{
		Network: oneClient{}, Ready: oneClient{faults: faults}, State: func() *cluster.State { return st },
		Answers: func() bool { return true }, Alone: func() bool { return false }, Released: func() uint64 { return 1 },
		SuspectChecks: func(cause.Faults) map[string]bool { return suspect },
	})
	m.state, m.stepped = st, time.Now()
	return m
}

// Two idle steps would leave out the clients of 2 s, which is all the time that they have to speak for a route (F4).
func TestSamplesThatAreLeftOutEndTheIdlePaceH1(t *testing.T) {
	m := monitorOf(nil, nil)
	assert.True(t, m.step(t.Context()))
	assert.Empty(t, m.samples)
}

func TestAFailingCheckEndsTheWatchUnlessItIsSuspect(t *testing.T) {
	for _, suspect := range []bool{false, true} {
		m := monitorOf(cause.Faults{"web": {Cause: cause.Check, Text: "404"}}, map[string]bool{"web": suspect})
		web := &service{name: "web", owns: true, at: &address{}}
		m.services = map[string]*service{"web": web}
		m.step(t.Context())
		assert.Equal(t, suspect, !web.ownsSince.IsZero(), "its clients are watched")
	}
}
