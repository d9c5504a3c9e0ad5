package readiness

import (
	"errors"
	"maps"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
	"earshot/hashmode"
	"earshot/nft/spec"
)

type (
	openIn  = map[hashmode.Bucket]int
	begunIn = map[hashmode.Bucket]uint64
	loadOf  = map[hashmode.Bucket]float64
)

// A flow counts once in a round, be it short, long, or begun and still there.
func TestFlowsHadInARound(t *testing.T) {
	for name, c := range map[string]struct {
		before, now serviceFlows
		elapsed     time.Duration
		want        loadOf
	}{
		"short ones": {
			before: serviceFlows{begun: begunIn{1: 100, 2: 7}}, now: serviceFlows{begun: begunIn{1: 150, 2: 7}},
			elapsed: protocol.LoadRound, want: loadOf{1: 50},
		},
		"long ones, some of which began": {
			before: serviceFlows{open: openIn{1: 10}, begun: begunIn{1: 10}}, now: serviceFlows{open: openIn{1: 30}, begun: begunIn{1: 30}},
			elapsed: protocol.LoadRound, want: loadOf{1: 30},
		},
		"long ones that ended": {
			before: serviceFlows{open: openIn{1: 10}, begun: begunIn{1: 10}}, now: serviceFlows{open: openIn{1: 4}, begun: begunIn{1: 10}},
			elapsed: protocol.LoadRound, want: loadOf{1: 10},
		},
		"all kinds": {
			before: serviceFlows{open: openIn{1: 10}, begun: begunIn{1: 40}}, now: serviceFlows{open: openIn{1: 12}, begun: begunIn{1: 65}},
			elapsed: protocol.LoadRound, want: loadOf{1: 35},
		},
		"twice the time, half of them in a round": {
			before: serviceFlows{open: openIn{1: 10}, begun: begunIn{1: 10}}, now: serviceFlows{open: openIn{1: 10}, begun: begunIn{1: 50}},
			elapsed: 2 * protocol.LoadRound, want: loadOf{1: 30},
		},
		"half the time": {
			before: serviceFlows{begun: begunIn{1: 10}}, now: serviceFlows{begun: begunIn{1: 50}},
			elapsed: protocol.LoadRound / 2, want: loadOf{1: 80},
		},
		"a counter that started anew": {
			before: serviceFlows{begun: begunIn{1: 1000}}, now: serviceFlows{begun: begunIn{1: 20}},
			elapsed: protocol.LoadRound, want: loadOf{1: 20},
		},
		"a bucket that came": {
			before: serviceFlows{begun: begunIn{}}, now: serviceFlows{open: openIn{1: 1}, begun: begunIn{1: 20}},
			elapsed: protocol.LoadRound, want: loadOf{1: 20},
		},
		"a bucket given away, with flows that stay": {
			before: serviceFlows{open: openIn{1: 5}, begun: begunIn{1: 20}}, now: serviceFlows{open: openIn{1: 3}, begun: begunIn{}},
			elapsed: protocol.LoadRound, want: loadOf{1: 5},
		},
		"a kernel that does not count": {
			before: serviceFlows{open: openIn{1: 5, 2: 1}}, now: serviceFlows{open: openIn{1: 3}},
			elapsed: protocol.LoadRound, want: loadOf{1: 3},
		},
		"more open than known of": { // conntrack believes in some again
			before: serviceFlows{begun: begunIn{1: 5}}, now: serviceFlows{open: openIn{1: 3}, begun: begunIn{1: 5}},
			elapsed: protocol.LoadRound, want: loadOf{1: 3},
		},
	} {
		assert.Equal(t, c.want, flowsHad(c.before, c.now, c.elapsed), name)
	}
}

// A node tells its load when it knows a round of it, for whichever leader
// asks, and whenever.
func TestFlowLoad(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		k := &coordtest.ModelKernel{}
		f := NewMachineLoad(k)
		service := spec.Service{Name: "web", Hash: hashmode.Spec{Buckets: 16, Seed: 1}}
		ask := func(when string, want loadOf) {
			t.Helper()
			got, err := f.Buckets([]spec.Service{service})
			if want == nil && errors.Is(err, errFirstLook) {
				return
			}
			if want == nil || err != nil || !maps.Equal(got["web"], want) {
				t.Errorf("%s: %v, %v; want %v", when, got, err, want)
			}
		}
		counted := func(begun begunIn) { k.FlowsBegun = map[string]map[hashmode.Bucket]uint64{"web": begun} }
		counted(begunIn{1: 5000, 2: 0})
		ask("the first look", nil)
		time.Sleep(time.Second)
		counted(begunIn{1: 5010, 2: 0})
		ask("another leader, a second later", nil)
		time.Sleep(protocol.LoadRound - time.Second)
		counted(begunIn{1: 5100, 2: 3})
		ask("a round", loadOf{1: 100, 2: 3})
		time.Sleep(protocol.LoadRound/2 - time.Second)
		counted(begunIn{1: 5150, 2: 3})
		ask("another leader, soon", loadOf{1: 100, 2: 3})
		time.Sleep(protocol.LoadRound/2 + time.Second)
		counted(begunIn{1: 5300, 2: 3})
		ask("a round after the last look", loadOf{1: 200})
		time.Sleep(2 * protocol.LoadRound)
		counted(begunIn{1: 5400, 2: 43})
		ask("nobody asked for two rounds", loadOf{1: 50, 2: 20})
		time.Sleep(protocol.LoadRound)
		counted(begunIn{2: 53})
		ask("one was overlooked", loadOf{2: 10})
		time.Sleep(protocol.LoadRound)
		counted(begunIn{1: 5410, 2: 63})
		ask("and is there again", loadOf{1: 10, 2: 10})
		time.Sleep(protocol.LoadRound)
		counted(begunIn{1: 8, 2: 70})
		ask("one has started anew", loadOf{1: 8, 2: 7})
		time.Sleep(protocol.LoadRound)
		service.Hash.Seed = 2
		counted(begunIn{1: 20, 2: 90})
		ask("the buckets have other packets", nil)
		time.Sleep(protocol.LoadRound)
		counted(begunIn{1: 25, 2: 90})
		ask("a round of these", loadOf{1: 5})
		k.FlowsBegun, k.FlowCounts = nil, map[string]map[hashmode.Bucket]spec.FlowCount{"web": {3: {Active: 1, Closing: 2, Other: 3}}}
		time.Sleep(protocol.LoadRound)
		ask("a kernel that does not count", loadOf{3: 6})
		time.Sleep(protocol.LoadRound)
		counted(begunIn{1: 1_000_000})
		ask("one that counts again", nil)
	})
}
