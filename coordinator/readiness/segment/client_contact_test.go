package segment

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/protocol/beacon"
	"earshot/nft/spec"
)

func TestWhenClientsCanReachANodeG3(t *testing.T) {
	const gatewayTimeout, never = time.Minute, time.Duration(-1)
	pace := paceOf(300 * time.Millisecond)
	var (
		pending, answers = spec.Outside{Gateway: spec.GatewayPending}, spec.Outside{Gateway: spec.GatewayAnswers}
		silent, guest    = spec.Outside{Gateway: spec.GatewaySilent}, spec.Outside{Gateway: spec.GatewaySilent, Clients: true}
		quiet, client    = spec.Outside{}, spec.Outside{Clients: true}
	)
	type look struct {
		at  time.Duration
		got spec.Outside
	}
	for name, c := range map[string]struct {
		looks []look
		since time.Duration // when the grace begins
	}{
		"the gateway replies":             {[]look{{0, pending}, {pace.Interval, answers}}, 0},
		"it has not yet":                  {[]look{{0, pending}, {pace.Interval, spec.Outside{Gateway: spec.GatewayPending, Clients: true}}}, never},
		"it replies late":                 {[]look{{0, pending}, {time.Second, silent}, {9 * time.Second, answers}}, 9 * time.Second},
		"it falls silent":                 {[]look{{0, answers}, {2 * time.Second, silent}}, never},
		"and replies again":               {[]look{{0, answers}, {2 * time.Second, silent}, {3 * time.Second, answers}}, 3 * time.Second},
		"a new probe changes nothing":     {[]look{{0, answers}, {2 * time.Second, pending}, {3 * time.Second, answers}}, 0},
		"a guest is no uplink":            {[]look{{0, guest}, {gatewayTimeout - 1, guest}}, never},
		"but the gateway may be dead":     {[]look{{0, guest}, {gatewayTimeout, silent}}, gatewayTimeout},
		"each silence counts by itself":   {[]look{{0, guest}, {2 * time.Second, answers}, {gatewayTimeout, guest}}, never},
		"a client from before is none":    {[]look{{0, guest}, {time.Second, answers}, {2 * time.Second, silent}, {time.Hour, silent}}, never},
		"that needs a client":             {[]look{{0, silent}, {gatewayTimeout, silent}}, never},
		"no gateway and no client":        {[]look{{0, quiet}, {time.Hour, quiet}}, never},
		"a client replies to a probe":     {[]look{{0, quiet}, {pace.contactTimeout(), client}, {time.Hour, quiet}}, 0},
		"the first client comes late":     {[]look{{0, quiet}, {9 * time.Second, client}}, 9 * time.Second},
		"clients are not to be seen":      {[]look{{0, spec.Outside{Partial: true}}}, 0},
		"the gateway counts all the same": {[]look{{0, spec.Outside{Partial: true, Gateway: spec.GatewaySilent}}}, never},
	} {
		var r clientContact
		began := time.Now()
		for _, l := range c.looks {
			r.note(began.Add(l.at), l.got, gatewayTimeout, pace)
		}
		since := never
		if r.shown {
			since = max(r.regained.Sub(began), 0)
		}
		if since != c.since {
			t.Errorf("%s: the grace begins at %v, want %v", name, since, c.since)
		}
		if early, late := r.awaitsClient(began.Add(pace.Interval), pace), r.awaitsClient(began.Add(2*pace.Interval), pace); early || late != (c.since == never) {
			t.Errorf("%s: clients are probed after one look: %v, after two: %v", name, early, late)
		}
	}
}

func TestSinceWhenClientsAskWhileTheGatewayIsSilentG3(t *testing.T) {
	const lease, between = 300 * time.Millisecond, 10 * time.Second
	silent, guest := spec.Outside{Gateway: spec.GatewaySilent}, spec.Outside{Gateway: spec.GatewaySilent, Clients: true}
	for name, c := range map[string]struct {
		looks []spec.Outside
		want  time.Duration // for how long they have asked at the last look, up to an hour
	}{
		"from the start":       {looks: []spec.Outside{guest, guest}, want: time.Hour},
		"the first comes late": {looks: []spec.Outside{silent, guest, guest}, want: between},
		"none comes":           {looks: []spec.Outside{silent, silent, silent}},
		"the route is removed": {looks: []spec.Outside{guest, {Gateway: spec.GatewayNone, Clients: true}}},
	} {
		synctest.Test(t, func(t *testing.T) {
			m, p := New(Config{Node: "a", Lease: lease, Bus: &beacon.Bus{}}), &path{}
			p.services = []string{"web"}
			m.paths[p.Addr] = p
			for _, got := range c.looks {
				time.Sleep(between)
				m.noteContact(p, got)
			}
			assert.Equal(t, c.want, min(time.Since(m.Unasked("web")), time.Hour), name)
		})
	}
}

// A bad cable loses most beacons, so it ends a partition every few seconds.
func TestPartitionsRestartAGraceOnceAtMostG3(t *testing.T) {
	pace, began := paceOf(300*time.Millisecond), time.Now()
	answers, silent := spec.Outside{Gateway: spec.GatewayAnswers}, spec.Outside{Gateway: spec.GatewaySilent}
	for name, c := range map[string]struct {
		looks  []spec.Outside
		ofRole bool
		want   time.Duration
	}{
		"a role, and the gateway replies": {looks: []spec.Outside{answers}, ofRole: true, want: -time.Hour},
		"after it was silent":             {looks: []spec.Outside{silent, answers}, ofRole: true, want: 2 * time.Second},
		"a role without a gateway":        {looks: []spec.Outside{{Partial: true}}, ofRole: true, want: 2 * time.Second},
		"connections":                     {looks: []spec.Outside{answers}, want: 2 * time.Second},
	} {
		var r clientContact
		r.noteRejoined(began.Add(-time.Hour), c.ofRole)
		for _, got := range c.looks {
			r.note(began, got, time.Minute, pace)
		}
		for _, at := range []time.Duration{2 * time.Second, 4 * time.Second, 6 * time.Second} {
			r.noteRejoined(began.Add(at), c.ofRole)
		}
		if got := r.rejoined.Sub(began); got != c.want {
			t.Errorf("%s: the grace begins at %v, want %v", name, got, c.want)
		}
	}
}

// sharedProbeNetwork is a network whose one probe of the gateway remembers a reply until it is ended.
type sharedProbeNetwork struct {
	Network
	state spec.GatewayState
}

func (n *sharedProbeNetwork) Gateway(spec.Address) (spec.GatewayState, error) { return n.state, nil }
func (n *sharedProbeNetwork) Unwatch(spec.Address)                            { n.state = spec.GatewayPending }

// The probe has run for another address. Its reply would make the active node yield to a standby that is cut off, too.
func TestAReplyOfTheGatewayFromBeforeAFaultDoesNotCountN2(t *testing.T) {
	network := &sharedProbeNetwork{state: spec.GatewayAnswers}
	m := New(Config{Node: "a", Network: network})
	p := &path{Services: []spec.Service{{Single: true}}}
	deafPeer := []peer{{name: "b", report: Report{Paths: map[netip.Addr]PathReport{p.Addr: {}}}}}
	m.watch(p, deafPeer, false)
	if p.outside.gateway != spec.GatewayPending {
		t.Errorf("at the fault the gateway has the state %v, want pending", p.outside.gateway)
	}
	network.state = spec.GatewayAnswers
	m.watch(p, deafPeer, false)
	if p.outside.gateway != spec.GatewayAnswers {
		t.Errorf("after a new reply the gateway has the state %v", p.outside.gateway)
	}
}
