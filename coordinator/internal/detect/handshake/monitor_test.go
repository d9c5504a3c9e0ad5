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

func (oneClient) Has(string, cause.Cause) bool { return true }

func (oneClient) EndHoldDown(string, cause.Cause, bool) {}

func monitorOf(faults cause.Faults, rejected map[string]bool) *Monitor {
	st := &cluster.State{}
	m := New(Config{
		Network: oneClient{}, Ready: oneClient{faults: faults}, State: func() *cluster.State { return st },
		Answers: func() bool { return true }, Alone: func() bool { return false }, Released: func() uint64 { return 1 },
		RejectedChecks: func(cause.Faults) map[string]bool { return rejected },
	})
	m.state, m.stepped = st, time.Now()
	m.survey.open = true // so that no step asks a peer
	return m
}

// Two idle steps would leave out the clients of 2 s, which is all the time that they have to speak for a route (F4).
func TestSamplesThatAreLeftOutEndTheIdlePaceH1(t *testing.T) {
	m := monitorOf(nil, nil)
	assert.True(t, m.step(t.Context()))
	assert.Empty(t, m.samples)
}

func TestAFailingCheckEndsTheWatchUnlessItMayBeWrong(t *testing.T) {
	for name, c := range map[string]struct {
		rejected, peerServes bool
		yield                *yield
		watched              bool
	}{
		"all servers have failed":       {},
		"all servers reject it":         {rejected: true, watched: true},
		"a peer passes it":              {rejected: true, peerServes: true},
		"a filter has made it yield":    {rejected: true, peerServes: true, yield: &yield{testFailed: true}, watched: true},
		"its server has made it yield":  {rejected: true, peerServes: true, yield: &yield{}},
		"a dead server fails the tests": {peerServes: true, yield: &yield{testFailed: true}},
	} {
		m := monitorOf(cause.Faults{"web": {Cause: cause.Check, Text: "404"}}, map[string]bool{"web": c.rejected})
		if c.peerServes {
			m.state.Nodes = map[string]cluster.Node{"n2": {Name: "n2"}}
		}
		web := &service{name: "web", owns: true, at: &address{}, yield: c.yield, jobRunning: true}
		m.services = map[string]*service{"web": web}
		m.step(t.Context())
		assert.Equal(t, c.watched, !web.ownsSince.IsZero(), name)
	}
}

func TestAQuietServiceWhoseCheckIsRejectedIsTestedH4(t *testing.T) {
	now := time.Now()
	lately, long := now.Add(-arrivalPause/2), now.Add(-arrivalPause)
	for name, c := range map[string]struct {
		rejected, want bool
		client, test   time.Time // the last ones of its second port
	}{
		"its check passes":        {},
		"no client has come":      {rejected: true, want: true},
		"its clients pause":       {rejected: true, client: long, test: long, want: true},
		"a client has just come":  {rejected: true, client: lately},
		"one port has had a test": {rejected: true, test: lately},
	} {
		second := spec.Port{Protocol: spec.TCP, Number: 443}
		s := newService(spec.Service{Ports: []spec.Port{{Protocol: spec.TCP, Number: 80}, second}}, &address{})
		s.checkRejected, s.ports[second].lastSample, s.ports[second].test.at = c.rejected, c.client, c.test
		assert.Equal(t, c.want, s.wantsArrival(now), name)
	}
}
