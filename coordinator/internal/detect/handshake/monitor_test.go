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
}

func (oneClient) Sightings() []spec.Sighting { return []spec.Sighting{{Flow: flowOf(1, spec.TCP)}} }

func (oneClient) Questions() []spec.Question { return nil }

func (oneClient) Faults() (cause.Faults, map[string]bool) { return nil, nil }

// Two idle steps would leave out the clients of 2 s, which is all the time that they have to speak for a route (F4).
func TestSamplesThatAreLeftOutEndTheIdlePaceH1(t *testing.T) {
	st := &cluster.State{}
	m := New(Config{
		Network: oneClient{}, Ready: oneClient{}, State: func() *cluster.State { return st },
		Answers: func() bool { return true }, Alone: func() bool { return false }, Released: func() uint64 { return 1 },
	})
	m.state, m.stepped = st, time.Now()
	assert.True(t, m.step(t.Context()))
	assert.Empty(t, m.samples)
}
