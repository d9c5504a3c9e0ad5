package firewall

import (
	"errors"
	"net/netip"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/nft/spec"
	"earshot/raftstore/cause"
	"earshot/raftstore/cluster"
)

const (
	ms = time.Millisecond
	// aWhile is enough for any verdict.
	aWhile = 5 * time.Second

	tellsOpen   = `{"read":true}`
	tellsClosed = `{"read":true,"closed":{"dns":["udp/53"]}}`
)

var closesUDP = fakePeer{report: Report{Read: true, Closed: map[string][]string{"dns": {"udp/53"}}}}

func TestANodeYieldsUntilItsFirewallIsRepairedF1F2(t *testing.T) {
	withMonitor(t, "a lasting fault", func(f *monitorFixture) {
		assert.Equal(f.t, `{}`, f.tells(), "report before the first reading")
		assert.Equal(f.t, "", f.shows(), "before the first reading")
		f.start()
		for range 2 {
			pass(aWhile)
			assert.Equal(f.t, tellsOpen, f.tells(), "report while it is open")
			f.load(closed("udp/53"))
			pass(200 * ms)
			assert.Equal(f.t, tellsClosed, f.tells(), "report")
			pass(1500 * ms)
			assert.Equal(f.t, "failing", f.shows(), "it may be a reload")
			pass(100 * ms)
			reasons := cause.Faults{"dns": {Cause: cause.Firewall, Text: cause.FirewallText + "ufw blocks udp/53: allow it"}}
			f.with(func() { assert.Equal(f.t, reasons, f.yielded, "reasons") })
			pass(aWhile)
			assert.Equal(f.t, "yields failing", f.shows(), "it lasts")
			f.load(nil)
			pass(200 * ms)
			assert.Equal(f.t, "", f.shows(), "after the repair")
		}
		assert.Equal(f.t, 1, f.verdicts, "first verdicts")
		assert.Equal(f.t, "", f.log.String(), "log")
	})
	withMonitor(t, "a reload beside a lasting NOTRACK", func(f *monitorFixture) {
		f.obstacles = closed("udp/53")
		f.obstacles[0].Kind = spec.PortUntracked
		f.start()
		f.load(closed("tcp/53", "udp/53"))
		pass(1400 * ms)
		f.load(nil)
		pass(aWhile)
		assert.Equal(f.t, 0, f.yields, "calls of Yield")
	})
	withMonitor(t, "the service leaves the node", func(f *monitorFixture) {
		f.obstacles = closed("udp/53")
		f.start()
		assert.Equal(f.t, "yields failing", f.shows(), "at the start")
		f.load(closed("udp/53"))
		pass(200 * ms)
		assert.Equal(f.t, "yields failing", f.shows(), "at the next reading")
		f.reads(0)
		f.define(func(v *cluster.Service) { v.Nodes = []string{"b"} })
		assert.Equal(f.t, 0, len(f.reads(aWhile)), "readings without a port")
		assert.Equal(f.t, "", f.shows(), "without the service")
	})
	withMonitor(t, "the log has the yield", func(f *monitorFixture) {
		f.cluster.Nodes["a"] = cluster.Node{NotReady: map[string]string{"dns": cause.FirewallText}}
		f.start()
		f.load(closed("udp/53"))
		pass(200 * ms)
		assert.Equal(f.t, "yields failing", f.shows(), "at the first sight")
	})
}

func TestWhatThePeersAnswersDecideF2F3(t *testing.T) {
	var (
		open         = fakePeer{report: Report{Read: true}}
		hangs        = fakePeer{hangs: true}
		refuses      = fakePeer{err: syscall.ECONNREFUSED}
		unread       = fakePeer{}
		unreadServes = fakePeer{serves: true}
	)
	const yields, stays, allAlike = "yields failing", "port_closed some failing", "port_closed some"
	for name, c := range map[string]struct {
		peerReports []fakePeer // in turn
		want        string
	}{
		"it opens its port":           {[]fakePeer{closesUDP, open}, yields},
		"it closes its port":          {[]fakePeer{open, closesUDP}, allAlike},
		"it is out of reach":          {[]fakePeer{hangs}, yields},
		"its socket times out":        {[]fakePeer{{err: os.ErrDeadlineExceeded}}, yields},
		"it is in reach, but refuses": {[]fakePeer{hangs, refuses}, stays},
		"it had clients, and refuses": {[]fakePeer{{err: syscall.ECONNREFUSED, serves: true}}, stays},
		"it was open, and refuses":    {[]fakePeer{open, refuses}, yields},
		"it was closed, and hangs":    {[]fakePeer{closesUDP, hangs}, allAlike},
		"it cannot read its firewall": {[]fakePeer{unread}, stays},
		"it cannot, and had clients":  {[]fakePeer{unreadServes, unread}, yields},
	} {
		withMonitor(t, name, func(f *monitorFixture) {
			f.obstacles, f.b = closed("udp/53"), c.peerReports[0]
			f.start()
			for _, answer := range c.peerReports {
				f.with(func() { f.b = answer })
				pass(aWhile)
			}
			assert.Equal(f.t, c.want, f.shows(), "it shows")
			assert.Equal(f.t, map[string]bool{listenB: true}, f.called, "it has asked")
		})
	}
}

// The rules of all nodes also drop the agents' packets, and are repaired at once.
func TestAnActiveNodeThatHasLostItsLeaderBeginsNoYieldF2(t *testing.T) {
	for name, c := range map[string]struct {
		active, owner string
		sparesOpen    bool
		boots, waits  bool
		rulesFirst    bool
	}{
		"the active node":          {active: cluster.ActiveOne, owner: "a", sparesOpen: true, waits: true},
		"it boots with the rules":  {active: cluster.ActiveOne, owner: "a", sparesOpen: true, boots: true, rulesFirst: true},
		"they load after its boot": {active: cluster.ActiveOne, owner: "a", sparesOpen: true, boots: true},
		"its connections are cut":  {active: cluster.ActiveOne, owner: "a"},
		"a standby":                {active: cluster.ActiveOne, owner: "b", sparesOpen: true},
		"equal peers":              {owner: "a", sparesOpen: true},
	} {
		withMonitor(t, name, func(f *monitorFixture) {
			f.define(func(v *cluster.Service) { v.Active, v.Map = c.active, coordtest.MapOf(cluster.Slot{Owner: c.owner}) })
			f.b, f.leaderless = fakePeer{hangs: true}, c.boots
			rules := closed("tcp/53")
			rules[0].SparesOpen = c.sparesOpen
			if c.rulesFirst {
				f.obstacles = rules
			}
			f.start()
			f.with(func() { f.leaderless = true })
			f.load(rules)
			pass(2 * aWhile)
			assert.Equal(f.t, map[bool]string{true: "port_closed some failing", false: "yields failing"}[c.waits], f.shows(), "without a leader")
			f.with(func() { f.leaderless = false })
			pass(aWhile)
			assert.Equal(f.t, "yields failing", f.shows(), "with one")
		})
	}
}

func TestNewRulesDuringTheQuestionToThePeersAreReadFirstF1F2(t *testing.T) {
	withMonitor(t, "a repair", func(f *monitorFixture) {
		f.obstacles, f.b = closed("udp/53"), closesUDP
		f.start()
		f.with(func() { f.b = fakePeer{report: Report{Read: true}, takes: callLimit / 2} })
		f.with(func() { clear(f.called) })
		for !f.isAsking() {
			pass(10 * ms)
		}
		f.load(nil)
		pass(aWhile)
		f.with(func() { assert.Zero(f.t, f.yields) })
	})
	withMonitor(t, "the first verdict", func(f *monitorFixture) {
		f.obstacles, f.b.takes = closed("udp/53"), callLimit/2
		f.start()
		f.load(closed("udp/53"))
		pass(callLimit / 2)
		assert.Equal(f.t, "yields failing", f.shows())
	})
}

// The peer may have changed its rules meanwhile, and its silence must not delay the beacons.
func TestPeerAnswerExpiresWithItsFaultF2S21(t *testing.T) {
	for name, interrupt := range map[string]func(*monitorFixture){
		"a repair":            func(f *monitorFixture) { f.load(nil) },
		"the server has gone": func(f *monitorFixture) { f.with(func() { f.servers = nil }) },
	} {
		withMonitor(t, name, func(f *monitorFixture) {
			f.obstacles, f.b = closed("udp/53"), closesUDP
			f.start()
			interrupt(f)
			pass(aWhile)
			f.with(func() { f.servers, f.b = closed("udp/53"), fakePeer{hangs: true} })
			f.load(closed("udp/53"))
			pass(200 * ms)
			assert.Equal(f.t, "failing", f.shows(), "while it asks")
			pass(aWhile)
			assert.Equal(f.t, "yields failing", f.shows(), "without an answer")
		})
	}
}

func TestWhatServersAndClientsSayOfAnObstacleF2F3(t *testing.T) {
	clients := func(came, served time.Duration) func(*monitorFixture) {
		return func(f *monitorFixture) { f.came, f.served = time.Now().Add(came), time.Now().Add(served) }
	}
	noServer := func(f *monitorFixture) { f.servers = closed("tcp/53") }
	standby := func(f *monitorFixture) { f.awaitsHook = true }
	unwatched := func(f *monitorFixture) { f.Clients, f.b = nil, fakePeer{} }
	forNodes := func(f *monitorFixture) { f.obstacles[0].AdmitsNodes, f.b = true, closesUDP }
	untracked := func(f *monitorFixture) { f.obstacles[0].Kind = spec.PortUntracked }
	type changes []func(*monitorFixture)
	for name, c := range map[string]struct {
		changes      changes
		shows, tells string
	}{
		"clients are served":           {changes{clients(2*time.Second, 2*time.Second)}, "", tellsOpen},
		"they were, and fail":          {changes{clients(5*time.Second, 2*time.Second)}, "yields failing", tellsClosed},
		"no server":                    {changes{noServer}, "", tellsClosed},
		"a hook may open the port":     {changes{standby}, "", tellsClosed},
		"nobody watches the clients":   {changes{unwatched}, "port_closed some", tellsClosed},
		"only nodes pass":              {changes{forNodes, clients(-time.Second, -time.Second)}, "port_restricted maybe", tellsClosed},
		"and another client has come":  {changes{forNodes, clients(time.Second, -time.Second)}, "port_closed some", tellsClosed},
		"the port is open but NOTRACK": {changes{untracked}, "port_untracked none", tellsOpen},
	} {
		withMonitor(t, name, func(f *monitorFixture) {
			f.obstacles = closed("udp/53")
			for _, change := range c.changes {
				change(f)
			}
			f.start()
			pass(aWhile)
			assert.Equal(f.t, c.shows, f.shows(), "it shows")
			assert.Equal(f.t, c.tells, f.tells(), "it tells")
		})
	}
}

// Its hook may open the port, and a node that is not ready does not claim.
func TestANodeDoesNotYieldToAPeerThatIsGoneF2(t *testing.T) {
	withMonitor(t, "the voter of two dies", func(f *monitorFixture) {
		f.obstacles = closed("udp/53")
		f.start()
		pass(aWhile)
		assert.Equal(f.t, 1, len(f.yielded), "beside its peer")
		f.with(func() { f.alone = true })
		pass(aWhile)
		assert.Equal(f.t, 0, len(f.yielded), "alone")
	})
}

func TestANodeWithAHookIsJudgedWhenItIsActiveF4(t *testing.T) {
	for name, begin := range map[string]func(*monitorFixture, bool){
		"the hook ends":     func(f *monitorFixture, on bool) { f.awaitsHook = !on },
		"the server starts": func(f *monitorFixture, on bool) { f.servers = map[bool][]spec.Obstacle{true: closed("udp/53")}[on] },
	} {
		withMonitor(t, name, func(f *monitorFixture) {
			f.obstacles = closed("udp/53")
			begin(f, false)
			f.start()
			pass(aWhile)
			f.with(func() { begin(f, true) })
			pass(1400 * ms)
			assert.Equal(f.t, "failing", f.shows(), "the port may open in a moment")
			pass(aWhile)
			assert.Equal(f.t, "yields failing", f.shows(), "the port has stayed closed")
			f.with(func() { f.awaitsHook = true })
			pass(aWhile)
			assert.Equal(f.t, "yields failing", f.shows(), "the role has gone")
			f.load(nil)
			pass(aWhile)
			f.load(closed("udp/53"))
			pass(aWhile)
			assert.Equal(f.t, "", f.shows(), "after a repair, it is a standby like any other")
		})
	}
	withMonitor(t, "an earlier agent has yielded as a standby", func(f *monitorFixture) {
		f.cluster.Nodes["a"] = cluster.Node{NotReady: map[string]string{"dns": cause.FirewallText}}
		f.obstacles, f.awaitsHook = closed("udp/53"), true
		f.start()
		pass(aWhile)
		assert.Equal(f.t, "", f.shows(), "it shows")
	})
}

func TestAReloadCountsOnlyIfItHangsF1(t *testing.T) {
	loading := closed("udp/53")
	loading[0].Loading = true
	withMonitor(t, "the agent starts in it", func(f *monitorFixture) {
		f.obstacles = loading
		f.start()
		pass(29 * time.Second)
		assert.Equal(f.t, "", f.shows(), "while it may end")
		pass(2 * time.Second)
		assert.Equal(f.t, "yields failing", f.shows(), "it hangs")
	})
	withMonitor(t, "it ends with a closed port", func(f *monitorFixture) {
		f.start()
		f.load(loading)
		pass(aWhile)
		f.load(closed("udp/53"))
		pass(time.Second)
		assert.Equal(f.t, "failing", f.shows(), "at first")
		pass(time.Second)
		assert.Equal(f.t, "yields failing", f.shows(), "it lasts")
	})
}

func TestOpenConnectionsKeepAClosedPortUntilAClientFailsF4(t *testing.T) {
	const stays, yields = "port_restricted maybe", "yields failing"
	clients := func(came, served time.Duration) func(*monitorFixture) {
		return func(f *monitorFixture) { f.came, f.served = time.Now().Add(came), time.Now().Add(served) }
	}
	for name, c := range map[string]struct {
		change func(*monitorFixture)
		want   string
	}{
		"no client comes":              {func(*monitorFixture) {}, stays},
		"the last one was served":      {clients(0, 0), stays},
		"one has failed long ago":      {clients(-time.Minute, -time.Hour), stays},
		"one fails":                    {clients(time.Second, -time.Second), yields},
		"just before the reading":      {clients(-time.Second, -time.Minute), yields},
		"there is no connection":       {func(f *monitorFixture) { f.connected = false }, yields},
		"the rules drop open ones too": {func(f *monitorFixture) { f.obstacles[0].SparesOpen = false }, yields},
		"nobody watches the clients":   {func(f *monitorFixture) { f.Clients = nil }, "port_closed some"},
		"it has yielded, and they drain": {func(f *monitorFixture) {
			f.cluster.Nodes["a"] = cluster.Node{NotReady: map[string]string{"dns": cause.FirewallText}}
		}, yields},
	} {
		withMonitor(t, name, func(f *monitorFixture) {
			f.obstacles, f.connected = closed("tcp/53"), true
			f.obstacles[0].SparesOpen = true
			c.change(f)
			f.start()
			pass(aWhile)
			assert.Equal(f.t, c.want, f.shows(), "it shows")
		})
	}
}

func TestAScriptGetsLongerBesideTheConnectionsOfARoleF1(t *testing.T) {
	for name, c := range map[string]struct {
		active     string
		sparesOpen bool
		want       time.Duration
	}{
		"one active node":         {active: cluster.ActiveOne, sparesOpen: true, want: roleSettleTime},
		"its connections are cut": {active: cluster.ActiveOne, sparesOpen: false, want: settleTime},
		"equal peers":             {sparesOpen: true, want: settleTime},
	} {
		withMonitor(t, name, func(f *monitorFixture) {
			dns := f.cluster.Services["dns"]
			dns.Active = c.active
			f.cluster.Services["dns"] = dns
			f.start()
			pass(aWhile)
			rules := closed("tcp/53")
			rules[0].SparesOpen = c.sparesOpen
			f.load(rules)
			pass(c.want)
			assert.Equal(f.t, "failing", f.shows(), "before that time")
			pass(3 * busyStep)
			assert.Equal(f.t, "yields failing", f.shows(), "after it")
		})
	}
}

func TestTheWarningNamesAPortThatIsSureToFailF3(t *testing.T) {
	withMonitor(t, "the other one admits the nodes", func(f *monitorFixture) {
		f.obstacles, f.b = closed("tcp/53", "udp/53"), fakePeer{}
		f.obstacles[0].AdmitsNodes = true
		f.start()
		assert.Equal(f.t, "dns", f.Warnings()[0].Subject, "subject")
		assert.Equal(f.t, "service dns: ufw blocks udp/53, so this node's clients get no answer: allow it", f.Warnings()[0].Text, "text")
	})
	for want, ports := range map[string][]string{
		"service dns: ufw blocks udp/53, so this node's clients get no answer: allow it": {"tcp/53", "udp/53"},
		"service dns: ufw blocks tcp/53, so only open connections are served: allow it":  {"tcp/53"},
	} {
		withMonitor(t, "connections go on at tcp/53", func(f *monitorFixture) {
			f.obstacles, f.b, f.connected = closed(ports...), fakePeer{}, true
			f.obstacles[0].SparesOpen = true
			f.start()
			assert.Equal(f.t, want, f.Warnings()[0].Text, "text")
		})
	}
}

// A standby may keep its port closed for months.
func TestAClosedPortWithoutAServerLetsTheMonitorRestF4(t *testing.T) {
	withMonitor(t, "for a minute", func(f *monitorFixture) {
		steps := 0
		f.obstacles, f.servers = closed("udp/53"), nil
		f.State = func() *cluster.State {
			f.with(func() { steps++ })
			return f.currentState()
		}
		f.start()
		pass(time.Minute)
		f.with(func() { assert.False(f.t, steps > 120, "more than two steps in a second") })
	})
}

func TestWhenTheFirewallIsReadF1(t *testing.T) {
	withMonitor(t, "soon after the first state", func(f *monitorFixture) {
		first := f.cluster
		f.cluster = &cluster.State{}
		f.start()
		assert.Equal(f.t, `{}`, f.tells(), "report without a reading")
		f.with(func() { f.cluster = first })
		assert.Equal(f.t, 1, len(f.reads(400*ms)), "readings")
	})
	withMonitor(t, "after a change of the query", func(f *monitorFixture) {
		f.cluster.Nodes["c"] = cluster.Node{Listen: "[fe80::3%eth0]:7440"}
		f.cluster.Nodes["d"] = cluster.Node{Listen: "d.example:7440"}
		f.start()
		first := spec.FirewallQuery{Nodes: []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("fe80::3")}}
		first.Add("dns", netip.MustParseAddr("192.0.2.20"), "eth0", []string{"tcp/53", "udp/53"})
		assert.Equal(f.t, []spec.FirewallQuery{first}, f.reads(time.Minute), "the first minute")

		f.commit(func(*cluster.State) {})
		assert.Equal(f.t, 0, len(f.reads(2*time.Second)), "another entry in the log")
		f.commit(func(st *cluster.State) { delete(st.Nodes, "c") })
		assert.Equal(f.t, 1, len(f.reads(2*time.Second)), "other nodes")
		f.with(func() { f.ifname = "eth1" })
		assert.Equal(f.t, 0, len(f.reads(aWhile)), "another interface, at once")
		assert.Equal(f.t, 1, len(f.reads(aWhile)), "and after ten seconds")
	})
	withMonitor(t, "once after a burst of changes", func(f *monitorFixture) {
		f.start()
		f.reads(aWhile)
		for range 10 {
			f.load(nil)
			pass(10 * ms)
		}
		assert.Equal(f.t, 1, len(f.reads(aWhile)), "readings")
	})
	withMonitor(t, "after a change during a reading", func(f *monitorFixture) {
		f.readTakes = 100 * ms
		f.start()
		f.load(nil)
		assert.Equal(f.t, 2, len(f.reads(400*ms)), "readings")
	})
	withMonitor(t, "within its share of the CPU", func(f *monitorFixture) {
		f.readTakes, f.readCPU = 7*time.Second, 7*time.Second // 2 % of 350 s, of which the window gives 300
		f.start()
		f.load(nil)
		assert.Equal(f.t, 1, len(f.reads(49999*ms)), "readings")
		assert.Equal(f.t, 1, len(f.reads(ms)), "further ones")
	})
	withMonitor(t, "a minute after a failure", func(f *monitorFixture) {
		f.readTakes, f.readError = aWhile, errors.ErrUnsupported
		stop := f.start()
		assert.Equal(f.t, 2, len(f.reads(119*time.Second)), "readings")
		assert.Equal(f.t, `{}`, f.tells(), "report")
		f.with(func() { f.readError = nil })
		assert.Equal(f.t, 1, len(f.reads(aWhile)), "further ones")
		assert.Equal(f.t, 0, len(f.reads(2*time.Minute)), "after a success")
		assert.Equal(f.t, tellsOpen, f.tells(), "report after a success")

		f.with(func() { f.readTakes = time.Hour })
		f.load(nil)
		pass(aWhile)
		stop()
		assert.Equal(f.t, 1, strings.Count(f.log.String(), "level=WARN"), "warnings in the log")
	})
}
