package firewall

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/nft/spec"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

func closed(ports ...string) (all []spec.Obstacle) {
	var q spec.FirewallQuery
	q.Add("dns", netip.MustParseAddr("192.0.2.20"), "eth0", ports)
	for _, p := range q.Ports {
		all = append(all, spec.Obstacle{FirewallPort: p, Kind: spec.PortClosed, By: "ufw", Cure: "allow it"})
	}
	return all
}

func summary(o outcome) string {
	var words []string
	if o.faults.Cause("dns") == cause.Firewall && cause.Of(o.faults["dns"].Text, false) == cause.Firewall {
		words = append(words, "yields")
	}
	for _, w := range o.warnings {
		words = append(words, w.Code, string(w.Clients))
	}
	if o.failing {
		words = append(words, "failing")
	}
	return strings.Join(words, " ")
}

func TestWhenAClosedPortMovesAShareF2F3(t *testing.T) {
	peerCloses := func(ports ...string) func(*decisionInput) {
		return func(s *decisionInput) { s.peers["b"] = Report{Read: true, Closed: map[string][]string{"dns": ports}} }
	}
	alike := peerCloses("udp/53")
	tcpToo := func(s *decisionInput) {
		s.facts = append(s.facts, fact{Obstacle: closed("tcp/53")[0], settled: true, used: true})
	}
	admitsNodes := func(s *decisionInput) { s.facts[0].AdmitsNodes = true }
	unknown := func(s *decisionInput) { s.peers = map[string]Report{} }
	yielded := func(s *decisionInput) {
		s.state.Nodes["a"] = cluster.Node{NotReady: map[string]string{"dns": cause.FirewallText}}
	}
	third := func(r Report) func(*decisionInput) {
		return func(s *decisionInput) { s.state.Nodes["c"], s.peers["c"] = cluster.Node{}, r }
	}
	untracked := func(port string, settled bool) func(*decisionInput) {
		return func(s *decisionInput) {
			f := fact{Obstacle: closed(port)[0], settled: settled}
			f.Kind = spec.PortUntracked
			s.facts = append(s.facts, f)
		}
	}
	tcpOfAnother := func(s *decisionInput) {
		f := fact{Obstacle: closed("tcp/53")[0], settled: true}
		f.Service = "another"
		s.facts = append(s.facts, f)
	}
	noBuckets := func(s *decisionInput) {
		dns := s.state.Services["dns"]
		dns.Map = coordtest.MapOf(cluster.Slot{Owner: "b"})
		s.state.Services["dns"] = dns
	}
	buckets := coordtest.MapOf(cluster.Slot{Owner: "a"})
	type changes []func(*decisionInput)
	for name, c := range map[string]struct {
		changes changes
		want    string
	}{
		"the peer has it open":      {nil, "yields failing"},
		"a reload":                  {changes{func(s *decisionInput) { s.facts[0].settled = false }}, "failing"},
		"no server":                 {changes{func(s *decisionInput) { s.facts[0].used = false }}, ""},
		"the peer is not asked yet": {changes{func(s *decisionInput) { s.peers = nil }}, "failing"},
		"the peer is out":           {changes{func(s *decisionInput) { s.state.Nodes["b"] = cluster.Node{Out: true} }}, "port_closed some failing"},
		"watch_handshakes: false":   {changes{func(s *decisionInput) { s.mayMove = false }}, "port_closed some"},
		"closed on both":            {changes{alike}, "port_closed some"},
		"all ports closed on both":  {changes{tcpToo, peerCloses("tcp/53", "udp/53")}, "port_closed all"},
		"the peer closes another":   {changes{peerCloses("tcp/53")}, "port_closed some failing"},
		"the peer closes fewer":     {changes{tcpToo, alike}, "yields failing"},
		"both admit only nodes":     {changes{alike, admitsNodes}, "port_restricted maybe"},
		"and a client comes":        {changes{alike, admitsNodes, func(s *decisionInput) { s.facts[0].tried = true }}, "port_closed some"},
		"a peer without a report":   {changes{unknown}, "port_closed some failing"},
		"a peer without a report with clients": {changes{func(s *decisionInput) {
			s.peers["b"] = Report{serves: []spec.FirewallPort{s.facts[0].FirewallPort}}
		}}, "yields failing"},
		"a restart after the yield":          {changes{unknown, yielded}, "yields failing"},
		"the peer closes it after the yield": {changes{alike, yielded}, "port_closed some"},
		"the peer has the first port open":   {changes{tcpToo, peerCloses("tcp/53")}, "yields failing"},
		"another service lacks its port":     {changes{tcpOfAnother, peerCloses("tcp/53")}, "port_closed some failing"},
		"a third node has it open":           {changes{alike, third(Report{Read: true})}, "yields failing"},
		"a third node cannot tell":           {changes{alike, third(Report{})}, "port_closed some"},
		"it has no buckets":                  {changes{alike, noBuckets}, "port_restricted maybe"},
		"NOTRACK closes no port":             {changes{untracked("tcp/53", false), peerCloses("tcp/53")}, "port_closed some failing"},
		"NOTRACK on two ports":               {changes{untracked("tcp/53", true), untracked("udp/53", true)}, "yields port_untracked none failing"},
	} {
		dns := cluster.Service{Ports: []string{"tcp/53", "udp/53"}, Map: buckets}
		s := decisionInput{
			state: &cluster.State{Nodes: map[string]cluster.Node{"a": {}, "b": {}}, Services: map[string]cluster.Service{"dns": dns}},
			node:  "a", facts: []fact{{Obstacle: closed("udp/53")[0], settled: true, used: true}},
			peers: map[string]Report{"b": {Read: true}}, mayMove: true,
		}
		for _, change := range c.changes {
			change(&s)
		}
		got := summary(decide(s))
		assert.Equal(t, c.want, got, name)
	}
}

func TestAnObstacleCountsAtTheStartOrWhenItLastsF1(t *testing.T) {
	var r readings
	start := time.Now()
	for _, c := range []struct {
		at           time.Duration
		ports        []string
		due, settled bool
	}{
		{ports: []string{"udp/53"}, settled: true},
		{at: time.Second, ports: []string{"tcp/53"}},
		{at: 2 * time.Second, ports: []string{"tcp/53"}},
		{at: 3 * time.Second, ports: []string{"tcp/53"}, due: true, settled: true},
		{at: time.Hour, ports: []string{"tcp/53"}, settled: true},
	} {
		now := start.Add(c.at)
		due := r.due(now, false)
		r.note(now, 0, closed(c.ports...), false)
		if due != c.due || r.unsettled() == c.settled {
			t.Errorf("%+v: due %t, %+v", c, due, r.found)
		}
	}
}

func TestAFirewallThatAlwaysChangesCostsLittleF1(t *testing.T) {
	const one = 100 * time.Millisecond
	var r readings
	var spent time.Duration
	start := time.Now()
	for now := start; now.Sub(start) < time.Hour; now = now.Add(one) {
		if r.due(now, true) {
			r.note(now, one, nil, false)
			spent += one
		}
	}
	if spent < time.Hour/60 || spent > time.Hour/40 {
		t.Errorf("%v of an hour", spent)
	}
}

func TestServedClientsDisproveAReadingF2(t *testing.T) {
	f := finding{since: time.Now()}
	at := func(seconds time.Duration) time.Time { return f.since.Add(seconds * time.Second) }
	switch {
	case !f.disprovedBy(at(5), at(5)):
		t.Error("a served client does not count")
	case f.disprovedBy(at(1), at(1)):
		t.Error("one from before the rule counts")
	case f.disprovedBy(at(9), at(5)):
		t.Error("it counts although later ones fail")
	}
}

// A listing that never ends takes more CPU time than any other.
func TestAFailedReadingCountsAgainstTheBudget(t *testing.T) {
	const each, day = 5 * time.Second, 24 * time.Hour
	var r readings
	var used time.Duration
	start := time.Now()
	for at := start; at.Sub(start) < day; at = at.Add(time.Second) {
		if r.due(at, true) {
			r.note(at, each, nil, true)
			used += each
		}
	}
	if (used - day/readShare).Abs() > time.Minute {
		t.Errorf("readings took %v of a day, want 2 %%", used)
	}
}
