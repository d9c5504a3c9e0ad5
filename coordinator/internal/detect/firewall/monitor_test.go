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

	"earshot/coordinator/protocol"
	"earshot/internal/cause"
	"earshot/internal/obstacle"
	"earshot/raftstore/cluster"
)

const (
	ms = time.Millisecond
	// aWhile is enough for any verdict.
	aWhile = 5 * time.Second

	tellsOpen   = `{"read":true}`
	tellsClosed = `{"read":true,"closed":{"dns":["udp/53"]}}`
)

var closesUDP = peer{report: Report{Read: true, Closed: map[string][]string{"dns": {"udp/53"}}}}

func TestANodeYieldsUntilItsFirewallIsRepairedF1F2(t *testing.T) {
	onMachine(t, "a lasting fault", func(m *machine) {
		assert.Equal(m.t, `{}`, m.tells(), "report before the first reading")
		assert.Equal(m.t, "", m.shows(), "before the first reading")
		m.start()
		for range 2 {
			pass(aWhile)
			assert.Equal(m.t, tellsOpen, m.tells(), "report while it is open")
			m.load(closed("udp/53"))
			pass(200 * ms)
			assert.Equal(m.t, tellsClosed, m.tells(), "report")
			pass(1500 * ms)
			assert.Equal(m.t, "failing", m.shows(), "it may be a reload")
			pass(100 * ms)
			reasons := cause.Faults{"dns": {Cause: cause.Firewall, Text: cause.FirewallText + "ufw blocks udp/53: allow it"}}
			m.with(func() { assert.Equal(m.t, reasons, m.yielded, "reasons") })
			pass(aWhile)
			assert.Equal(m.t, "yields failing", m.shows(), "it lasts")
			m.load(nil)
			pass(200 * ms)
			assert.Equal(m.t, "", m.shows(), "after the repair")
		}
		assert.Equal(m.t, 1, m.verdicts, "first verdicts")
		assert.Equal(m.t, "", m.log.String(), "log")
	})
	onMachine(t, "a reload beside a lasting NOTRACK", func(m *machine) {
		m.obstacles = closed("udp/53")
		m.obstacles[0].Kind = obstacle.Untracked
		m.start()
		m.load(closed("tcp/53", "udp/53"))
		pass(1400 * ms)
		m.load(nil)
		pass(aWhile)
		assert.Equal(m.t, 0, m.yields, "calls of Yield")
	})
	onMachine(t, "the service leaves the node", func(m *machine) {
		m.obstacles = closed("udp/53")
		m.start()
		assert.Equal(m.t, "yields failing", m.shows(), "at the start")
		m.load(closed("udp/53"))
		pass(200 * ms)
		assert.Equal(m.t, "yields failing", m.shows(), "at the next reading")
		m.reads(0)
		m.define(func(v *cluster.Service) { v.Nodes = []string{"b"} })
		assert.Equal(m.t, 0, len(m.reads(aWhile)), "readings without a port")
		assert.Equal(m.t, "", m.shows(), "without the service")
	})
	onMachine(t, "the log has the yield", func(m *machine) {
		m.cluster.Nodes["a"] = cluster.Node{NotReady: map[string]string{"dns": cause.FirewallText}}
		m.start()
		m.load(closed("udp/53"))
		pass(200 * ms)
		assert.Equal(m.t, "yields failing", m.shows(), "at the first sight")
	})
}

func TestWhatThePeersAnswersDecideF2F3(t *testing.T) {
	var (
		open      = peer{report: Report{Read: true}}
		hangs     = peer{hangs: true}
		refuses   = peer{err: syscall.ECONNREFUSED}
		old       = peer{err: protocol.ErrOldVersion}
		oldServes = peer{err: protocol.ErrOldVersion, serves: true}
	)
	const yields, stays, allAlike = "yields failing", "port_closed some failing", "port_closed some"
	for name, c := range map[string]struct {
		peerReports []peer // in turn
		want        string
	}{
		"it opens its port":               {[]peer{closesUDP, open}, yields},
		"it closes its port":              {[]peer{open, closesUDP}, allAlike},
		"it is out of reach":              {[]peer{hangs}, yields},
		"its socket times out":            {[]peer{{err: os.ErrDeadlineExceeded}}, yields},
		"it is in reach, but refuses":     {[]peer{hangs, refuses}, stays},
		"it had clients, and refuses":     {[]peer{{err: syscall.ECONNREFUSED, serves: true}}, stays},
		"it was open, and refuses":        {[]peer{open, refuses}, yields},
		"it was closed, and hangs":        {[]peer{closesUDP, hangs}, allAlike},
		"it is old":                       {[]peer{old}, stays},
		"it is old, and has had clients":  {[]peer{oldServes, old}, yields},
		"it cannot read, but has clients": {[]peer{{serves: true}}, yields},
	} {
		onMachine(t, name, func(m *machine) {
			m.obstacles, m.b = closed("udp/53"), c.peerReports[0]
			m.start()
			for _, answer := range c.peerReports {
				m.with(func() { m.b = answer })
				pass(aWhile)
			}
			assert.Equal(m.t, c.want, m.shows(), "it shows")
			assert.Equal(m.t, map[string]bool{listenB: true}, m.called, "it has asked")
		})
	}
}

// The peer may have changed its rules meanwhile, and its silence must not delay the beacons.
func TestAnAnswerEndsWithItsFaultF2S21(t *testing.T) {
	for name, interrupt := range map[string]func(*machine){
		"a repair":            func(m *machine) { m.load(nil) },
		"the server has gone": func(m *machine) { m.with(func() { m.servers = nil }) },
	} {
		onMachine(t, name, func(m *machine) {
			m.obstacles, m.b = closed("udp/53"), closesUDP
			m.start()
			interrupt(m)
			pass(aWhile)
			m.with(func() { m.servers, m.b = closed("udp/53"), peer{hangs: true} })
			m.load(closed("udp/53"))
			pass(200 * ms)
			assert.Equal(m.t, "failing", m.shows(), "while it asks")
			pass(aWhile)
			assert.Equal(m.t, "yields failing", m.shows(), "without an answer")
		})
	}
}

func TestWhatServersAndClientsSayOfAnObstacleF2F3(t *testing.T) {
	clients := func(came, served time.Duration) func(*machine) {
		return func(m *machine) { m.came, m.served = time.Now().Add(came), time.Now().Add(served) }
	}
	noServer := func(m *machine) { m.servers = closed("tcp/53") }
	standby := func(m *machine) { m.awaitsHook = true }
	unwatched := func(m *machine) { m.Clients, m.b.err = nil, protocol.ErrOldVersion }
	forNodes := func(m *machine) { m.obstacles[0].AdmitsNodes, m.b = true, closesUDP }
	untracked := func(m *machine) { m.obstacles[0].Kind = obstacle.Untracked }
	type changes []func(*machine)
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
		onMachine(t, name, func(m *machine) {
			m.obstacles = closed("udp/53")
			for _, change := range c.changes {
				change(m)
			}
			m.start()
			pass(aWhile)
			assert.Equal(m.t, c.shows, m.shows(), "it shows")
			assert.Equal(m.t, c.tells, m.tells(), "it tells")
		})
	}
}

// Its hook may open the port, and a node that is not ready does not claim.
func TestANodeDoesNotYieldToAPeerThatIsGoneF2(t *testing.T) {
	onMachine(t, "the voter of two dies", func(m *machine) {
		m.obstacles = closed("udp/53")
		m.start()
		pass(aWhile)
		assert.Equal(m.t, 1, len(m.yielded), "beside its peer")
		m.with(func() { m.alone = true })
		pass(aWhile)
		assert.Equal(m.t, 0, len(m.yielded), "alone")
	})
}

func TestANodeWithAHookIsJudgedWhenItIsActiveF4(t *testing.T) {
	for name, begin := range map[string]func(*machine, bool){
		"the hook ends":     func(m *machine, on bool) { m.awaitsHook = !on },
		"the server starts": func(m *machine, on bool) { m.servers = map[bool][]obstacle.Obstacle{true: closed("udp/53")}[on] },
	} {
		onMachine(t, name, func(m *machine) {
			m.obstacles = closed("udp/53")
			begin(m, false)
			m.start()
			pass(aWhile)
			m.with(func() { begin(m, true) })
			pass(1400 * ms)
			assert.Equal(m.t, "failing", m.shows(), "the port may open in a moment")
			pass(aWhile)
			assert.Equal(m.t, "yields failing", m.shows(), "it has not")
			m.with(func() { m.awaitsHook = true })
			pass(aWhile)
			assert.Equal(m.t, "yields failing", m.shows(), "the role has gone")
			m.load(nil)
			pass(aWhile)
			m.load(closed("udp/53"))
			pass(aWhile)
			assert.Equal(m.t, "", m.shows(), "after a repair, it is a standby like any other")
		})
	}
	onMachine(t, "an older agent has yielded as a standby", func(m *machine) {
		m.cluster.Nodes["a"] = cluster.Node{NotReady: map[string]string{"dns": cause.FirewallText}}
		m.obstacles, m.awaitsHook = closed("udp/53"), true
		m.start()
		pass(aWhile)
		assert.Equal(m.t, "", m.shows(), "it shows")
	})
}

func TestAReloadCountsOnlyIfItHangsF1(t *testing.T) {
	loading := closed("udp/53")
	loading[0].Loading = true
	onMachine(t, "the agent starts in it", func(m *machine) {
		m.obstacles = loading
		m.start()
		pass(29 * time.Second)
		assert.Equal(m.t, "", m.shows(), "while it may end")
		pass(2 * time.Second)
		assert.Equal(m.t, "yields failing", m.shows(), "it hangs")
	})
	onMachine(t, "it ends with a closed port", func(m *machine) {
		m.start()
		m.load(loading)
		pass(aWhile)
		m.load(closed("udp/53"))
		pass(time.Second)
		assert.Equal(m.t, "failing", m.shows(), "at first")
		pass(time.Second)
		assert.Equal(m.t, "yields failing", m.shows(), "it lasts")
	})
}

func TestOpenConnectionsKeepAClosedPortUntilAClientFailsF4(t *testing.T) {
	const stays, yields = "port_restricted maybe", "yields failing"
	clients := func(came, served time.Duration) func(*machine) {
		return func(m *machine) { m.came, m.served = time.Now().Add(came), time.Now().Add(served) }
	}
	for name, c := range map[string]struct {
		change func(*machine)
		want   string
	}{
		"no client comes":              {func(*machine) {}, stays},
		"the last one was served":      {clients(0, 0), stays},
		"one has failed long ago":      {clients(-time.Minute, -time.Hour), stays},
		"one fails":                    {clients(time.Second, -time.Second), yields},
		"just before the reading":      {clients(-time.Second, -time.Minute), yields},
		"there is no connection":       {func(m *machine) { m.connected = false }, yields},
		"the rules drop open ones too": {func(m *machine) { m.obstacles[0].SparesOpen = false }, yields},
		"nobody watches the clients":   {func(m *machine) { m.Clients = nil }, "port_closed some"},
		"it has yielded, and they drain": {func(m *machine) {
			m.cluster.Nodes["a"] = cluster.Node{NotReady: map[string]string{"dns": cause.FirewallText}}
		}, yields},
	} {
		onMachine(t, name, func(m *machine) {
			m.obstacles, m.connected = closed("tcp/53"), true
			m.obstacles[0].SparesOpen = true
			c.change(m)
			m.start()
			pass(aWhile)
			assert.Equal(m.t, c.want, m.shows(), "it shows")
		})
	}
}

func TestAScriptGetsLongerBesideTheConnectionsOfARoleF1(t *testing.T) {
	for name, c := range map[string]struct {
		active     string
		sparesOpen bool
		want       time.Duration
	}{
		"one active node":         {cluster.ActiveOne, true, roleSettleTime},
		"its connections are cut": {cluster.ActiveOne, false, settleTime},
		"equal peers":             {"", true, settleTime},
	} {
		onMachine(t, name, func(m *machine) {
			dns := m.cluster.Services["dns"]
			dns.Active = c.active
			m.cluster.Services["dns"] = dns
			m.start()
			pass(aWhile)
			rules := closed("tcp/53")
			rules[0].SparesOpen = c.sparesOpen
			m.load(rules)
			pass(c.want)
			assert.Equal(m.t, "failing", m.shows(), "before that time")
			pass(3 * busyStep)
			assert.Equal(m.t, "yields failing", m.shows(), "after it")
		})
	}
}

func TestTheWarningNamesAPortThatIsSureToFailF3(t *testing.T) {
	onMachine(t, "the other one admits the nodes", func(m *machine) {
		m.obstacles, m.b = closed("tcp/53", "udp/53"), peer{}
		m.obstacles[0].AdmitsNodes = true
		m.start()
		assert.Equal(m.t, "dns", m.Warnings()[0].Subject, "subject")
		assert.Equal(m.t, "service dns: ufw blocks udp/53, so this node's clients get no answer: allow it", m.Warnings()[0].Text, "text")
	})
	for want, ports := range map[string][]string{
		"service dns: ufw blocks udp/53, so this node's clients get no answer: allow it": {"tcp/53", "udp/53"},
		"service dns: ufw blocks tcp/53, so only open connections are served: allow it":  {"tcp/53"},
	} {
		onMachine(t, "connections go on at tcp/53", func(m *machine) {
			m.obstacles, m.b, m.connected = closed(ports...), peer{}, true
			m.obstacles[0].SparesOpen = true
			m.start()
			assert.Equal(m.t, want, m.Warnings()[0].Text, "text")
		})
	}
}

// A standby may keep its port closed for months.
func TestAClosedPortWithoutAServerLetsTheMonitorRestF4(t *testing.T) {
	onMachine(t, "for a minute", func(m *machine) {
		steps := 0
		m.obstacles, m.servers = closed("udp/53"), nil
		m.State = func() *cluster.State {
			m.with(func() { steps++ })
			return m.currentState()
		}
		m.start()
		pass(time.Minute)
		m.with(func() { assert.False(m.t, steps > 120, "more than two steps in a second") })
	})
}

func TestWhenTheFirewallIsReadF1(t *testing.T) {
	onMachine(t, "soon after the first state", func(m *machine) {
		first := m.cluster
		m.cluster = &cluster.State{}
		m.start()
		assert.Equal(m.t, `{}`, m.tells(), "report without a reading")
		m.with(func() { m.cluster = first })
		assert.Equal(m.t, 1, len(m.reads(400*ms)), "readings")
	})
	onMachine(t, "after a change of the query", func(m *machine) {
		m.cluster.Nodes["c"] = cluster.Node{Listen: "[fe80::3%eth0]:7440"}
		m.cluster.Nodes["d"] = cluster.Node{Listen: "d.example:7440"}
		m.start()
		first := obstacle.Query{Nodes: []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2"), netip.MustParseAddr("fe80::3")}}
		first.Add("dns", netip.MustParseAddr("192.0.2.20"), "eth0", []string{"tcp/53", "udp/53"})
		assert.Equal(m.t, []obstacle.Query{first}, m.reads(time.Minute), "the first minute")

		m.commit(func(*cluster.State) {})
		assert.Equal(m.t, 0, len(m.reads(2*time.Second)), "another entry in the log")
		m.commit(func(st *cluster.State) { delete(st.Nodes, "c") })
		assert.Equal(m.t, 1, len(m.reads(2*time.Second)), "other nodes")
		m.with(func() { m.ifname = "eth1" })
		assert.Equal(m.t, 0, len(m.reads(aWhile)), "another interface, at once")
		assert.Equal(m.t, 1, len(m.reads(aWhile)), "and after ten seconds")
	})
	onMachine(t, "once after a burst of changes", func(m *machine) {
		m.start()
		m.reads(aWhile)
		for range 10 {
			m.load(nil)
			pass(10 * ms)
		}
		assert.Equal(m.t, 1, len(m.reads(aWhile)), "readings")
	})
	onMachine(t, "after a change during a reading", func(m *machine) {
		m.readTakes = 100 * ms
		m.start()
		m.load(nil)
		assert.Equal(m.t, 2, len(m.reads(400*ms)), "readings")
	})
	onMachine(t, "within its share of the CPU", func(m *machine) {
		m.readTakes, m.readCPU = 7*time.Second, 7*time.Second // 2 % of 350 s, of which the window gives 300
		m.start()
		m.load(nil)
		assert.Equal(m.t, 1, len(m.reads(49999*ms)), "readings")
		assert.Equal(m.t, 1, len(m.reads(ms)), "further ones")
	})
	onMachine(t, "a minute after a failure", func(m *machine) {
		m.readTakes, m.readError = aWhile, errors.ErrUnsupported
		stop := m.start()
		assert.Equal(m.t, 2, len(m.reads(119*time.Second)), "readings")
		assert.Equal(m.t, `{}`, m.tells(), "report")
		m.with(func() { m.readError = nil })
		assert.Equal(m.t, 1, len(m.reads(aWhile)), "further ones")
		assert.Equal(m.t, 0, len(m.reads(2*time.Minute)), "after a success")
		assert.Equal(m.t, tellsOpen, m.tells(), "report after a success")

		m.with(func() { m.readTakes = time.Hour })
		m.load(nil)
		pass(aWhile)
		stop()
		assert.Equal(m.t, 1, strings.Count(m.log.String(), "level=WARN"), "warnings in the log")
	})
}
