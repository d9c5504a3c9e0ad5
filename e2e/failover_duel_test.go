package e2e

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/features"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/internal/duel"
	"earshot/internal/devtools/testenv"
)

// duelCase is a site from init and join, and what happens to it: with -short, and else.
type duelCase struct {
	name        string
	site        duel.Options
	short, full []duel.Disturbance
}

func inTurn(d ...duel.Disturbance) []duel.Disturbance { return d }

// ofEither lets each disturbance hit the leader, and then another node.
func ofEither(each ...duel.Disturbance) (both []duel.Disturbance) {
	for _, d := range each {
		both = append(both, d, d.OfFollower())
	}
	return both
}

// While all machines stay on, no open connection breaks.
func TestTransientFaultsBreakNoConnection(t *testing.T) {
	const s = time.Second
	all := func(more ...duel.Disturbance) []duel.Disturbance {
		return append(append(ofEither(
			duel.Stun(s/5), duel.Stun(s/2), duel.Stun(2*s), duel.Stun(5*s), duel.Stall(s/2), duel.Stall(2*s), duel.Stall(5*s),
			duel.Flap(s/5), duel.Flap(2*s), duel.Flap(5*s), duel.FlushInDrain()), more...),
			duel.StunAll(2*s), duel.StallAll(2*s), duel.Loss(20, 8*s), duel.BlockTCP(6*s), duel.BlockAgents(6*s),
			duel.BadConfig(14*s), duel.ReloadFirewalls())
	}
	some := append(ofEither(duel.Stun(2*s)), duel.Stall(2*s), duel.Flap(2*s).OfFollower())
	runDuels(t, noneBroken, []duelCase{
		{name: "2 nodes", site: duel.Options{Nodes: 2}, short: append(ofEither(duel.Stun(s)), duel.Flap(s)), full: all()},
		{name: "3 nodes", site: duel.Options{Nodes: 3}, short: inTurn(duel.Stun(s), duel.Stall(s).OfFollower(), duel.FlushInDrain()),
			full: all(ofEither(duel.Isolate(5 * s))...)},
		{name: "IPv6 on 2", site: duel.Options{Nodes: 2, IPv6: true}, full: some},
		{name: "IPv6 on 3", site: duel.Options{Nodes: 3, IPv6: true}, full: some},
		{name: "stealth", site: duel.Options{Nodes: 3, MACMode: "stealth"}, full: some},
		{name: "unicast on 2", site: duel.Options{Nodes: 2, MACMode: "unicast"}, full: some},
		{name: "unicast on 3", site: duel.Options{Nodes: 3, MACMode: "unicast"}, full: some},
		{name: "xdp", site: duel.Options{Nodes: 3, XDP: true}, full: some},
		{name: "containers", site: duel.Options{Nodes: 3, Containers: true}, full: some},
	})
}

// No machine fails, and each node is back within the grace of the first one. So no open connection breaks (rule G3).
func TestASwitchRebootBreaksNoConnection(t *testing.T) {
	const s = time.Second
	reboot, hosts, inDrain := duel.SwitchReboot(14*s, 2*s), duel.Hypervisors(14*s), duel.UnplugAllInDrain(10*s)
	runDuels(t, noneBroken, []duelCase{
		{name: "2 nodes", site: duel.Options{Nodes: 2}, full: ofEither(reboot)},
		{name: "3 nodes", site: duel.Options{Nodes: 3}, full: inTurn(reboot, hosts)},
		{name: "a drain on 2", site: duel.Options{Nodes: 2}, full: ofEither(inDrain)},
		{name: "a drain on 3", site: duel.Options{Nodes: 3}, full: ofEither(inDrain)},
		{name: "survive on 3", site: duel.Options{Nodes: 3, QuorumLoss: "survive"}, full: inTurn(reboot)},
		{name: "unicast on 2", site: duel.Options{Nodes: 2, MACMode: "unicast"}, full: inTurn(reboot)},
		{name: "unicast on 3", site: duel.Options{Nodes: 3, MACMode: "unicast"}, full: inTurn(reboot, hosts)},
		{name: "IPv6 on 3", site: duel.Options{Nodes: 3, IPv6: true}, full: inTurn(reboot, hosts)},
	})
}

// Open connections need no agent, not even if their clients have to ask for the MAC again.
func TestOpenConnectionsGoOnWithoutAgents(t *testing.T) {
	brief, long := inTurn(duel.KillAgents(8*time.Second)), inTurn(duel.KillAgents(30*time.Second))
	runDuels(t, func(t *testing.T, r duel.Result) {
		noneBroken(t, r)
		if r.Stood > 0 {
			t.Errorf("%d busy connections stood still", r.Stood)
		}
	}, []duelCase{
		{name: "2 nodes", site: duel.Options{Nodes: 2}, full: long},
		{name: "3 nodes", site: duel.Options{Nodes: 3}, short: brief, full: long},
		{name: "IPv6", site: duel.Options{Nodes: 3, IPv6: true}, full: brief},
		{name: "stealth", site: duel.Options{Nodes: 3, MACMode: "stealth"}, full: brief},
		{name: "unicast", site: duel.Options{Nodes: 3, MACMode: "unicast"}, full: brief},
		{name: "xdp", site: duel.Options{Nodes: 3, XDP: true}, full: brief},
		{name: "containers", site: duel.Options{Nodes: 3, Containers: true}, full: brief},
	})
}

// A dead node's clients are told, also those that only read. The other connections go on.
func TestAPowerLossResetsTheNodesConnections(t *testing.T) {
	either := ofEither(duel.PowerLoss())
	runDuels(t, victimsAreReset, []duelCase{
		{name: "2 nodes", site: duel.Options{Nodes: 2}, full: either},
		{name: "3 nodes", site: duel.Options{Nodes: 3}, short: inTurn(duel.PowerLoss()), full: either},
		{name: "quiet on 2", site: duel.Options{Nodes: 2, Quiet: true}, short: inTurn(duel.PowerLoss()), full: either},
		{name: "quiet on 3", site: duel.Options{Nodes: 3, Quiet: true}, full: either},
	})
}

func victimsAreReset(t *testing.T, r duel.Result) {
	t.Helper()
	if r.Idle.Count+r.Busy.Count < r.Exposed {
		t.Errorf("not all connections were reset: idle %v, busy %v", r.Idle, r.Busy)
	}
	if len(r.Broken) != r.Exposed {
		t.Errorf("%s had %d connections, but %d broke:\n%s", r.Victim, r.Exposed, len(r.Broken), strings.Join(r.Broken, "\n"))
	}
}

func noneBroken(t *testing.T, r duel.Result) {
	t.Helper()
	if len(r.Broken) > 0 {
		t.Errorf("%d connections broke:\n%s", len(r.Broken), strings.Join(r.Broken, "\n"))
	}
}

// runDuels has a subtest for each site, and below it one for each disturbance. The sites have the default lease.
// So with -short, where other work shares the machine, they run beside each other, but beside no other test.
func runDuels(t *testing.T, judge func(*testing.T, duel.Result), cases []duelCase) {
	if !testing.Short() {
		t.Parallel()
	}
	for _, c := range cases {
		t.Run(c.name, func(t *testing.T) {
			if c.short == nil {
				onlyInStories(t)
			}
			t.Parallel() // the sites mostly wait
			disturbances := c.short
			if !testing.Short() {
				disturbances = c.full
			}
			site, usable := newDuelSite(t, c.site), true
			for i := 0; usable && i < len(disturbances); i++ {
				t.Run(disturbances[i].Name, func(t *testing.T) {
					logsIfFailed(t, site)
					r, err := site.Suffer(t.Context(), disturbances[i])
					if usable = err == nil; !usable {
						t.Fatal(err)
					}
					t.Log(r)
					assert.NotZero(t, r.Exposed, "%s had no connections, so this shows nothing", r.Victim)
					if r.Twice > 0 {
						t.Errorf("%d SYNs were answered twice", r.Twice)
					}
					judge(t, r)
				})
			}
		})
	}
}

func newDuelSite(t *testing.T, o duel.Options) *duel.Site {
	t.Helper()
	testenv.Tool(t, "nft")
	testenv.Tool(t, "ip")
	if err := features.HaveProgramType(ebpf.XDP); o.XDP && err != nil {
		t.Skip("this machine runs no XDP programs:", err)
	}
	bin, err := binary()
	require.NoError(t, err)
	o.Bin, o.Patience = cmp.Or(o.Bin, bin), 10*time.Second
	takePlaces(t, duelLab)
	site, err := duel.New(t.Context(), o)
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, site.Close())
	})
	if o.XDP && xdpProgram(t, site.Nodes[0]) == 0 {
		t.Fatalf("there is no XDP program%s", site.LogTails(10))
	}
	return site
}

// logsIfFailed shows what the agents log from now on. Earlier disturbances would bury it.
func logsIfFailed(t *testing.T, site *duel.Site) {
	for _, n := range site.Nodes {
		before := n.Log()
		t.Cleanup(func() {
			if t.Failed() {
				counters, err := n.Counters()
				t.Logf("rules of %s: %v\n%slog of %s:\n%s", n.Name, err, counters, n.Name, strings.TrimPrefix(n.Log(), before))
			}
		})
	}
}
