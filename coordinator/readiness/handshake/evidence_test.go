package handshake

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/nft/spec"
)

var (
	epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	vip   = netip.MustParseAddr("192.0.2.20")
	tcp80 = spec.Port{Protocol: spec.TCP, Number: 80}
)

func client(host byte, port int) netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4([4]byte{198, 51, 100, host}), uint16(1024+port))
}

// parseOutcomes reads outcomes, five a second up to the epoch: a digit or a sign is a completion of that host, a small letter a
// failure of the host with its place in the alphabet, and a capital one silence. A dot is a pause of 10 s.
func parseOutcomes(text string) *port {
	p, at := &port{}, epoch.Add(-time.Duration(len(text)+49*strings.Count(text, "."))*busyStep)
	for i, c := range []byte(text) {
		at = at.Add(busyStep)
		switch {
		case c == '.':
			at = at.Add(49 * busyStep)
		case c < 'A':
			p.noteSYNACK(at)
			p.note(outcome{client(c-'0', i), at, spec.StepComplete, completed})
		case c >= 'a':
			p.note(outcome{client(c-'a'+1, i), at, spec.StepDropped, failed})
		default:
			p.note(outcome{client(c, i), at, spec.StepNoACK, silent})
		}
	}
	return p
}

func TestProofOfServiceOutweighsSuspicionH2H3(t *testing.T) {
	const lost, strangers, crowd = "abcabcabcabc", "xyzxyzxyzxyz", "!#$%&'()*+,-/123456789"
	minutes := strings.Repeat(".", 20)
	passes, failsHere := testRecord{}, testRecord{at: epoch, step: spec.StepNoReply, arrived: true, hasPassed: true}
	isLost, banned := failsHere, failsHere
	isLost.arrived, banned.unwanted = false, true
	busy, idle, alike := Report{Completed: 20, Test: spec.StepComplete}, Report{Test: spec.StepComplete}, Report{Troubled: true}
	open := func(idle time.Duration) map[netip.Addr]time.Duration {
		return map[netip.Addr]time.Duration{client(9, 0).Addr(): idle}
	}
	for name, c := range map[string]struct {
		outcomes string
		test     testRecord
		peer     Report
		open     map[netip.Addr]time.Duration
		want     verdict
	}{
		"all served clients fail":                  {outcomes: "123" + lost, test: passes, peer: busy, want: yields},
		"and do so on all nodes":                   {outcomes: "123" + lost, test: passes, peer: alike, want: outage},
		"and the peer has no client":               {outcomes: "123" + lost, test: passes, peer: idle, want: inDoubt},
		"for a moment":                             {outcomes: "123abcabc", test: failsHere, peer: busy, want: serves},
		"a while ago":                              {outcomes: "123" + lost + ".", test: passes, peer: busy, want: serves},
		"and then one is served":                   {outcomes: "123" + lost + "1", test: passes, peer: busy, want: serves},
		"bans, and one other client before":        {outcomes: "9" + strings.Repeat("123", 200) + lost, test: passes, peer: busy, want: inDoubt},
		"and that one came minutes ago":            {outcomes: "9" + minutes + "123" + lost, test: passes, peer: busy, want: yields},
		"and it gets data":                         {outcomes: "9" + minutes + "123" + lost, test: passes, peer: busy, open: open(0), want: inDoubt},
		"and its connection stands still":          {outcomes: "9" + minutes + "123" + lost, test: passes, peer: busy, open: open(3 * time.Second), want: yields},
		"and the port is closed for tests, too":    {outcomes: "9123" + lost, test: failsHere, peer: idle, want: yields},
		"which were never admitted":                {outcomes: "9123" + lost, test: banned, peer: busy, want: inDoubt},
		"bans from before the last client":         {outcomes: "123abc9" + minutes + lost, test: failsHere, peer: busy, want: serves},
		"strangers, minutes after the last client": {outcomes: "9" + minutes + strangers, test: passes, peer: busy, want: serves},
		"strangers beside an idle connection":      {outcomes: strangers, test: passes, peer: busy, open: open(time.Hour), want: serves},
		"strangers and tests":                      {outcomes: "9" + strangers, test: failsHere, peer: busy, want: inDoubt},
		"strangers on a node that never served":    {outcomes: strangers, test: passes, peer: busy, want: yields},
		"a crowd gets banned":                      {outcomes: crowd + strangers + lost, test: passes, peer: busy, want: inDoubt},
		"a crowd stays away, and tests fail":       {outcomes: crowd + strangers + strangers, test: failsHere, peer: busy, want: yields},
		"a flood":                                  {outcomes: "1ABCDEFGHIJKL", test: passes, peer: busy, want: inDoubt},
		"the peer is banned, and clients pause":    {outcomes: "123123123.", test: failsHere, peer: busy, want: serves},
		"nothing arrives":                          {outcomes: "123123123.", test: isLost, peer: busy, want: yields},
		"nor on the peer":                          {outcomes: "123123123.", test: isLost, peer: Report{Test: spec.StepNoReply}, want: outage},
		"tests are lost, and all clients pause":    {outcomes: "123123123.", test: isLost, peer: idle, want: inDoubt},
		"tests are lost, and old failures arrived": {outcomes: "123" + lost + ".", test: isLost, peer: idle, want: inDoubt},
		"tests are lost between two rare clients":  {outcomes: "1.2.3.", test: isLost, peer: busy, want: serves},
	} {
		p := parseOutcomes(c.outcomes)
		p.test = c.test
		e := p.evidence(epoch, epoch.Add(-time.Hour), c.open)
		if got := e.judge(comparison{peers: []Report{c.peer}}, c.test.hasPassed); got != c.want {
			t.Errorf("%s: verdict %d, want %d: %+v", name, got, c.want, e)
		}
	}
}

// A refusal has its result at once, and a lost reply a second later. So the newest failure is often a banned host's.
func TestABannedHostHidesNoLostRepliesH2(t *testing.T) {
	p := parseOutcomes("123..")
	for i := range 3 * sureClients {
		at := epoch.Add(time.Duration(i-3*sureClients) * busyStep)
		p.noteSYNACK(at)
		p.note(outcome{client(byte(1+i%3), i), at, spec.StepNoACK, failed})
	}
	p.note(outcome{client(200, 0), epoch, spec.StepUnreachable, failed})
	e := p.evidence(epoch, epoch.Add(-time.Hour), nil)
	assert.Equal(t, spec.StepNoACK, e.step)
	assert.Equal(t, yields, e.judge(comparison{peers: []Report{{Completed: 20}}}, true))
}

func TestWhenDatagramsWithoutAReplyAreAnOutageH3(t *testing.T) {
	alike, serving := Report{Troubled: true, Failed: 9}, Report{Completed: 1}
	for name, c := range map[string]struct {
		served  string
		noRoute bool
		peer    Report
		want    verdict
	}{
		"the replies may be late":       {peer: alike, want: inDoubt},
		"no node has a route":           {noRoute: true, peer: alike, want: outage},
		"a peer serves local clients":   {noRoute: true, peer: serving, want: inDoubt},
		"the node serves local clients": {served: "9.", noRoute: true, peer: alike, want: serves},
	} {
		p := parseOutcomes(c.served)
		for i := range 2 * sureFailures {
			p.note(outcome{client(byte(100+i), i), epoch.Add(time.Duration(i-2*sureFailures) * busyStep), stepUnanswered, silent})
		}
		e := p.evidence(epoch, epoch.Add(-time.Hour), nil)
		assert.Equal(t, c.want, e.judge(comparison{noRoute: c.noRoute, peers: []Report{c.peer}}, true), name)
	}
}

func TestWhichOutageOutlastsAPauseOfItsClientsH3(t *testing.T) {
	for step, outlasts := range map[spec.Step]bool{spec.StepNoReply: true, stepUnanswered: true, spec.StepDropped: false, spec.StepNoACK: false} {
		p := &port{fault: &fault{step: step, found: epoch}}
		for i := range sureFailures {
			p.note(outcome{client(byte(i), i), epoch, step, failed})
		}
		warnsAfter := func(pause time.Duration) bool {
			now := epoch.Add(pause)
			new(Monitor).conclude(now, nil, p, p.evidence(now, epoch, nil), comparison{})
			return p.fault != nil
		}
		assert.Equal(t, outlasts, warnsAfter(window/2), step)
		assert.False(t, warnsAfter(2*window), step)
	}
}

func TestABotnetPushesNoProofOutH2(t *testing.T) {
	p := parseOutcomes("9")
	for _, kind := range []kind{completed, failed} {
		for i := range 2 * maxVisits {
			p.note(outcome{client(byte(100+i%100), i), epoch, spec.StepDropped, kind})
		}
	}
	if e := p.evidence(epoch.Add(shortestFault), epoch, nil); e.lostClients == 0 || !e.provesService() || len(p.visits) > maxVisits {
		t.Errorf("%d visits: %+v", len(p.visits), e)
	}
}

func TestWhichPeerIsBetterH3(t *testing.T) {
	for _, c := range []struct {
		own     string
		crowded bool
		peer    Report
		better  bool
	}{
		{own: "abcabcab", peer: Report{Completed: 8}, better: true},
		{own: "abcabcab"},
		{own: "abcabcab", peer: Report{Completed: 8, Failed: 2}},
		{own: "abcabcabcabcabcabc", peer: Report{Completed: 16, Failed: 2}, better: true},
		{own: "abcabcab", crowded: true, peer: Report{Completed: 8}, better: true},
		{own: "ABCDEFGH", peer: Report{Completed: 8}, better: true},
		{own: "ABCDEFGH", crowded: true, peer: Report{Completed: 8}}, // a flood at this node
		{own: "ABCDEFGH", crowded: true, peer: Report{Completed: 20, Crowded: true}, better: true},
	} {
		assert.Equal(t, c.better, parseOutcomes(c.own).failureRun(epoch).beatenBy(c.peer, c.crowded), "%+v", c)
	}
}

// deferred is a host that sends its request late, to a server with TCP_DEFER_ACCEPT.
const deferred = 4

// counted takes one flow through its time. later are the packets that are logged a second after its first.
func counted(s *service, f spec.Flow, step spec.Step, later ...spec.Step) string {
	all, now := samples{}, epoch
	look := func(sightings ...spec.Sighting) {
		all.noteSightings(now, sightings)
		if len(all.due(now)) > 0 {
			for _, r := range all.judge(now, []spec.Flow{f}, []spec.Step{step}, func(f spec.Flow) bool { return f.Client.Addr() != client(deferred, 0).Addr() }) {
				s.record(r)
			}
		}
	}
	look(spec.Sighting{Flow: f})
	now = now.Add(time.Second)
	for _, refusal := range later {
		look(spec.Sighting{Flow: f, Refusal: refusal})
	}
	now = now.Add(time.Second)
	look()
	if p := s.ports[spec.Port{Protocol: f.Protocol, Number: f.Server.Port()}]; p != nil {
		for _, o := range p.outcomes {
			if o.client == f.Client {
				return []string{"completed", "failed " + string(o.step), "silent"}[o.kind]
			}
		}
	}
	return "nothing"
}

func TestWhatASampleCountsForH1(t *testing.T) {
	const known, repeat = 1, spec.Step("")
	s := newService(spec.Service{}, &address{})
	for i, c := range []struct {
		protocol spec.Protocol
		host     byte
		port     uint16
		step     spec.Step
		later    []spec.Step
		want     string
	}{
		{protocol: spec.TCP, host: 2, port: 80, step: spec.StepDropped, later: []spec.Step{spec.StepReset}, want: "nothing"}, // no client is known to use the port
		{protocol: spec.TCP, host: known, port: 80, step: spec.StepComplete, want: "completed"},
		{protocol: spec.TCP, host: 2, port: 80, step: spec.StepDropped, later: []spec.Step{spec.StepReset}, want: "failed reset"},
		{protocol: spec.TCP, host: 2, port: 80, step: spec.StepDropped, later: []spec.Step{repeat}, want: "failed dropped"},
		{protocol: spec.TCP, host: 2, port: 80, step: spec.StepDropped, want: "nothing"},
		{protocol: spec.TCP, host: known, port: 80, step: spec.StepDropped, want: "failed dropped"},
		{protocol: spec.TCP, host: 2, port: 80, step: spec.StepNoACK, want: "silent"},
		{protocol: spec.TCP, host: 2, port: 80, step: spec.StepNoACK, later: []spec.Step{repeat}, want: "failed no_ack"},
		{protocol: spec.TCP, host: known, port: 80, step: spec.StepNoACK, want: "failed no_ack"},
		{protocol: spec.TCP, host: known, port: 80, step: spec.StepAborted, want: "nothing"},
		{protocol: spec.TCP, host: 3, port: 80, step: spec.StepComplete, later: []spec.Step{spec.StepReset}, want: "completed"}, // the server has ended it
		{protocol: spec.TCP, host: 2, port: 80, step: spec.StepComplete, later: []spec.Step{spec.StepNoACK}, want: "failed no_ack"},
		{protocol: spec.TCP, host: deferred, port: 80, step: spec.StepComplete, later: []spec.Step{spec.StepNoACK}, want: "completed"},
		{protocol: spec.UDP, host: 2, port: 1194, step: spec.StepWrongSource, want: "failed wrong_source"},
		{protocol: spec.UDP, host: known, port: 1194, step: spec.StepNoReply, want: "nothing"},
		{protocol: spec.UDP, host: 3, port: 1194, step: spec.StepDropped, want: "silent"},
	} {
		f := spec.Flow{Protocol: c.protocol, Client: client(c.host, i), Server: netip.AddrPortFrom(vip, c.port)}
		assert.Equal(t, c.want, counted(s, f, c.step, c.later...), "%+v", c)
	}
}

func TestAnEntryThatHasGoneIsNoDropH1(t *testing.T) {
	for _, c := range []struct{ first, second, want spec.Step }{
		{spec.StepComplete, spec.StepDropped, spec.StepComplete},
		{spec.StepNoReply, spec.StepDropped, spec.StepNoReply}, // a datagram that asks for no reply
		{spec.StepDropped, spec.StepComplete, spec.StepComplete},
		{spec.StepDropped, spec.StepDropped, spec.StepDropped},
	} {
		all, flows := samples{}, []spec.Flow{{Protocol: spec.UDP, Client: client(1, 0), Server: netip.AddrPortFrom(vip, 53)}}
		all.noteSightings(epoch, []spec.Sighting{{Flow: flows[0]}})
		all.judge(epoch, flows, []spec.Step{c.first}, nil)
		if got := all.judge(epoch.Add(handshakeTimeout), flows, []spec.Step{c.second}, nil); len(got) != 1 || got[0].step != c.want {
			t.Errorf("%+v: %+v", c, got)
		}
	}
}

func TestWhichPortsGetATestHandshake(t *testing.T) {
	ftp := newService(spec.Service{Ports: []spec.Port{{Protocol: spec.TCP, Number: 2121}, {Protocol: spec.TCP, Number: 40000, Last: 40100}}}, &address{})
	all := newService(spec.Service{}, &address{})
	for _, c := range []struct {
		service *service
		port    string
		want    bool
	}{
		{service: ftp, port: "tcp/2121", want: true},
		{service: ftp, port: "tcp/40000", want: false},
		{service: ftp, port: "tcp/22", want: false},
		{service: all, port: "tcp/443", want: true},
		{service: all, port: "tcp/40000", want: false},
		{service: all, port: "udp/53", want: true},
		{service: ftp, port: "udp/53", want: false},
	} {
		if p, _ := spec.ParsePort(c.port); c.service.testable(p) != c.want {
			t.Errorf("%s of %v: want %t", c.port, c.service.named, c.want)
		}
	}
}

func TestAServiceKeepsFewPorts(t *testing.T) {
	s := newService(spec.Service{Ports: []spec.Port{tcp80, {Protocol: spec.TCP, Number: 1000, Last: 9999}}}, &address{})
	for port := range uint16(5000) {
		f := spec.Flow{Protocol: spec.TCP, Client: client(1, 0), Server: netip.AddrPortFrom(vip, 1000+port)}
		s.record(result{Flow: f, began: epoch.Add(time.Duration(port)), step: spec.StepComplete})
	}
	if len(s.ports) != maxPorts+1 || s.ports[tcp80] == nil {
		t.Errorf("it has %d ports, and tcp/80 is %v", len(s.ports), s.ports[tcp80])
	}
}

func TestHostsThatKeepAskingForVirtualIPH7(t *testing.T) {
	gateway, host := client(1, 0).Addr(), client(2, 0).Addr()
	for _, c := range []struct {
		asker   netip.Addr
		times   int
		every   time.Duration
		samples byte // the host from which they come meanwhile
		want    bool
	}{
		{asker: gateway, times: 4, every: 2 * time.Second, want: true},
		{asker: gateway, times: 4, every: 2 * time.Second, samples: 2, want: true},
		{asker: gateway, times: 9, every: time.Second, samples: 1, want: false}, // and its clients come
		{asker: gateway, times: 3, every: 2 * time.Second, want: false},
		{asker: gateway, times: 9, every: 10 * time.Second, want: false},
		{asker: gateway, times: 9, every: time.Millisecond, want: false},
		{asker: host, times: 9, every: time.Second, want: true},
		{asker: host, times: 9, every: time.Second, samples: 1, want: false}, // it only watches the address
	} {
		a, now := &address{gateway: gateway}, epoch
		for range c.times {
			now = now.Add(c.every)
			a.hear(spec.Question{Asker: c.asker, MAC: [6]byte{5: c.asker.As4()[3]}, At: now})
			if c.samples != 0 {
				a.arrive(now, spec.Sighting{From: [6]byte{5: c.samples}})
			}
		}
		a.askers[c.asker].verdict = macUnknown
		if got := a.keepsAsking(now); got.IsValid() != c.want {
			t.Errorf("%+v: %v", c, got)
		}
	}
}

func TestReleasedSYNsAreNoSamplesH1(t *testing.T) {
	var r replays
	all := samples{}
	for i, c := range []struct {
		released uint64
		samples  int
	}{{samples: 1}, {released: 12, samples: 1}, {released: 12, samples: 1}, {released: 12, samples: 2}} {
		syn := spec.Sighting{Protocol: spec.TCP, Client: client(1, i), Server: netip.AddrPortFrom(vip, 80)}
		if r.leaveOut(all, all.noteSightings(time.Now(), []spec.Sighting{syn}), c.released); len(all) != c.samples {
			t.Errorf("step %d: %d samples, want %d", i, len(all), c.samples)
		}
	}
}

func TestWhatADatagramWithoutReplyCountsForH1(t *testing.T) {
	port := spec.Port{Protocol: spec.UDP, Number: 514}
	flow := func(host byte) spec.Flow {
		return spec.Flow{Protocol: spec.UDP, Client: client(host, 0), Server: netip.AddrPortFrom(vip, port.Number)}
	}
	for name, c := range map[string]struct {
		before func(*service)
		want   string
	}{
		"the server never replies": {func(*service) {}, "completed"},
		"it replies to others":     {func(s *service) { counted(s, flow(2), spec.StepComplete) }, "nothing"},
		"it is gone":               {func(s *service) { counted(s, flow(2), spec.StepNoReply, spec.StepUnreachable) }, "nothing"},
		"another host is banned":   {func(s *service) { counted(s, flow(2), spec.StepDropped, spec.StepUnreachable) }, "completed"},
		"udp_repeat":               {func(s *service) { s.repliesToAll = true }, "silent"},
	} {
		s := newService(spec.Service{Ports: []spec.Port{port}}, &address{})
		c.before(s)
		assert.Equal(t, c.want, counted(s, flow(1), spec.StepNoReply), name)
	}
}

func TestWhenANodeWithoutItsPeerFailsClientsS21(t *testing.T) {
	const strangers = "xyzxyzxyzxyz"
	for name, c := range map[string]struct {
		outcomes string
		ownedFor time.Duration
		want     bool
	}{
		"served clients fail":    {outcomes: "9123abca", ownedFor: time.Hour, want: true},
		"a while ago":            {outcomes: "9123abca.", ownedFor: time.Hour, want: false},
		"clients come once":      {outcomes: "123456789" + strangers, ownedFor: time.Hour, want: true},
		"bans on a quiet site":   {outcomes: "9" + strangers, ownedFor: time.Hour, want: false},
		"only strangers come":    {outcomes: strangers, ownedFor: time.Hour, want: true},
		"right after a takeover": {outcomes: strangers, ownedFor: time.Second, want: false},
	} {
		assert.Equal(t, c.want, parseOutcomes(c.outcomes).failsWithoutPeer(epoch, epoch.Add(-c.ownedFor)), name)
	}
}

// Otherwise the best of the last nodes announces its claim, ranks itself lower, and makes the next one start again.
func TestNoFaultBeginsWithoutALeaseS21(t *testing.T) {
	m := New(Config{})
	for i, step := range []struct{ failing, blind, want bool }{
		{failing: true, blind: true, want: false},
		{failing: true, blind: false, want: true},
		{failing: true, blind: true, want: true},
		{failing: false, blind: true, want: false},
	} {
		m.noteFailing(step.failing, step.blind)
		assert.Equal(t, step.want, m.Failing(), "step %d: failing", i)
	}
}

// A fault that begins during a calibration looks like a firewall that does not admit the nodes.
func TestACalibrationIsRepeatedAfterAYieldH3(t *testing.T) {
	s := newService(spec.Service{Ports: []spec.Port{tcp80}}, nil)
	p := s.ports[tcp80]
	p.test = testRecord{at: epoch, step: spec.StepNoReply, unwanted: true}
	now := epoch.Add(retest)
	p.lastServed = now
	assert.False(t, p.needsCalibration(now), "a firewall that does not admit the nodes gets a test every 2 s")
	s.resume(epoch)
	assert.True(t, p.needsCalibration(now), "tests do not count for a minute after the yield")
	p.noteTest(now, "", false)
	assert.False(t, p.needsCalibration(now.Add(busyStep)), "a test that could not be made is repeated at each step")
}

// A refusal counts at once, and a completion only after a while.
func TestNoVerdictWhileAClientMayCompleteH2(t *testing.T) {
	for ago, want := range map[time.Duration]bool{0: false, handshakeTimeout - time.Millisecond: false, handshakeTimeout: true} {
		p := parseOutcomes("xyzxyzxyzxyz")
		p.noteSYNACK(epoch.Add(-ago))
		assert.Equal(t, want, p.evidence(epoch, epoch.Add(-time.Hour), nil).suspect, "%v after a SYN-ACK: suspect", ago)
	}
}

// A calibration also fails if the peer that makes it has a fault.
func TestAResetCountsAfterTestsThatEndedOtherwiseH2(t *testing.T) {
	for _, c := range []struct {
		before, then spec.Step
		unwanted     bool
	}{
		{before: spec.StepNoReply, then: spec.StepReset, unwanted: false},
		{before: spec.StepReset, then: spec.StepReset, unwanted: true},
		{then: spec.StepReset, unwanted: true},
		{before: spec.StepUnreachable, then: spec.StepNoReply, unwanted: true},
	} {
		p := &port{test: testRecord{step: c.before, unwanted: true}}
		p.noteTest(epoch, c.then, false)
		assert.Equal(t, c.unwanted, p.test.unwanted, "%q, then %q: unwanted", c.before, c.then)
	}
}

func TestAnAllowListIsPresumedUntilAServedClientFailsH2(t *testing.T) {
	after := func(d time.Duration, host byte, k kind) outcome {
		return outcome{client: client(host, 99), began: epoch.Add(d), kind: k}
	}
	for name, c := range map[string]struct {
		then     []outcome
		unwanted bool
	}{
		"a served client fails":    {then: []outcome{after(time.Second, 1, failed)}, unwanted: false},
		"much later":               {then: []outcome{after(window, 1, failed)}, unwanted: true},
		"after another was served": {then: []outcome{after(time.Second, 2, completed), after(2*time.Second, 1, failed)}, unwanted: true},
		"a stranger fails":         {then: []outcome{after(time.Second, 9, failed)}, unwanted: true},
	} {
		p := parseOutcomes("1")
		p.noteTest(epoch, spec.StepReset, false)
		p.test.calibrate()
		for _, o := range c.then {
			p.note(o)
		}
		assert.Equal(t, c.unwanted, p.test.unwanted, "%s: tests count as not admitted", name)
	}
}
