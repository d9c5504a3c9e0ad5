package e2e

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/release"
	"earshot/internal/devtools/testenv"
)

// releasedProgram returns the program of a release, which TestMain has built. Short runs meet only the latest
// release: for any other, it skips the test.
func releasedProgram(t *testing.T, commit string) string {
	t.Helper()
	if commit != release.Latest {
		onlyInStories(t)
	}
	bin, err := release.Build(commit)
	if err != nil {
		testenv.Missing(t, "%v", err)
	}
	return bin
}

// predates reports whether a program from releasedProgram is older than a release. It skips no test.
func predates(program, commit string) bool {
	return release.Before(strings.TrimPrefix(filepath.Base(program), "earshot-"), commit)
}

// newReleasedCluster is a cluster of three agents of the first release.
func newReleasedCluster(t *testing.T) (l *lab.Lab, old, current string) {
	t.Helper()
	return newClusterOf(t, release.First)
}

// forEachRelease runs a subtest on a cluster of three agents of each release.
func forEachRelease(t *testing.T, test func(t *testing.T, l *lab.Lab, old, current string)) {
	for _, commit := range release.All() {
		t.Run(commit, func(t *testing.T) {
			t.Parallel()
			l, old, current := newClusterOf(t, commit)
			test(t, l, old, current)
		})
	}
}

// newClusterOf is a cluster of three agents of a release.
func newClusterOf(t *testing.T, commit string) (l *lab.Lab, old, current string) {
	t.Helper()
	old = releasedProgram(t, commit)
	takePlaces(t, heavyLab)
	l = newLab(t, lab.Options{Nodes: 3, Services: webAndEcho("sourceip-sourceport")})
	current = l.Nodes[0].Bin()
	for _, n := range l.Nodes {
		n.SetBin(old)
	}
	require.NoError(t, l.StartAll())
	whole(t, l, formLimit)
	awaitFirstMoves(t, l)
	return l, old, current
}

// install restarts a node's agent as an upgrade does: another program, the same config.
func install(t *testing.T, l *lab.Lab, n *lab.Node, bin string) {
	t.Helper()
	require.NoError(t, n.Stop())
	n.SetBin(bin)
	require.NoError(t, n.Start())
	require.NoError(t, n.AwaitReady(20*time.Second))
	whole(t, l, formLimit)
}

// TestRollingUpgrade: agents of a release are replaced one by one under load, and
// then all go back. Each kind of cluster on the way takes nodes out and in, moves
// buckets by hand, and no connection breaks.
func TestRollingUpgrade(t *testing.T) {
	t.Parallel()
	// One after another: the load of all at once starves their clients on two cores.
	for _, commit := range release.All() {
		t.Run(commit, func(t *testing.T) {
			l, old, current := newClusterOf(t, commit)
			rollingUpgrade(t, l, old, current)
		})
	}
}

func rollingUpgrade(t *testing.T, l *lab.Lab, old, current string) {
	w := watch(t, l)
	news, open := generate(t, l, newConnections(l)), generate(t, l, openConnections(l))
	steps := []struct {
		node *lab.Node
		bin  string
	}{{l.Nodes[0], current}, {l.Nodes[1], current}, {l.Nodes[2], current}, {l.Nodes[1], old}}
	for i, step := range steps {
		install(t, l, step.node, step.bin)
		// The commands come from a node that did not change in this step.
		operator, other := l.Nodes[(i+1)%3], l.Nodes[(i+2)%3]
		command(t, operator, "out", other.Name)
		shareBecomes(t, operator, other.Name, func(own int) bool { return own == 0 })
		command(t, operator, "in", other.Name)
		whole(t, l, moveLimit)
		command(t, operator, "move", "web", "0-9", step.node.Name)
		lab.Eventually(t, moveLimit, "move by hand", func() error { return ownedBy(operator, "web", 10, step.node.Name) })
	}
	install(t, l, l.Nodes[0], old)
	install(t, l, l.Nodes[2], old)
	command(t, l.Nodes[2], "move", "--unpin", "web", "0-9")
	// Services of 0.4.0 keep their grace of 0s. One can be set when the last node is upgraded.
	if predates(old, release.Fifth) && !predates(old, release.Fourth) {
		for _, n := range l.Nodes {
			install(t, l, n, current)
		}
		if report, _ := runCheck(t, l.Nodes[0]); !report.says("warn", "grace is 0s") {
			t.Errorf("check: %+v", report.Findings)
		}
		testenv.Contains(t, command(t, l.Nodes[0], "service", "set", "web", "grace=6s", "--yes"), "prevents a downgrade to 0.4.0")
		whole(t, l, moveLimit)
	}
	noFailure(t, "new connections", finish(t, "new connections", news))
	noFailure(t, "open connections", finish(t, "open connections", open))
	if v := answeredOnce(t, w, load.TCP); v.Unanswered > 0 {
		t.Errorf("%d SYNs never answered", v.Unanswered)
	}
}

// TestOldAndNewCommands: the commands of one version work with the agent of the other.
func TestOldAndNewCommands(t *testing.T) {
	t.Parallel()
	forEachRelease(t, oldAndNewCommands)
}

func oldAndNewCommands(t *testing.T, l *lab.Lab, old, current string) {
	install(t, l, l.Nodes[0], current)
	for _, n := range l.Nodes[:2] {
		other := map[string]string{old: current, current: old}[n.Bin()]
		agent := n.Bin()
		n.SetBin(other)
		for _, args := range [][]string{
			{"status"}, {"status", "--json"}, {"which", "web", "192.168.56.101:4000"},
			{"reload"}, {"apply", "--dry-run"}, {"out", "n3"}, {"in", "n3"}, {"move", "web", "7", "n3"},
		} {
			command(t, n, args...)
		}
		// A released `check` knows the virtual IP by its label, which today's agent leaves out. That is
		// its only complaint.
		report, _ := runCheck(t, n)
		for _, f := range report.failures() {
			if other == current || !strings.Contains(f.What, "the address belongs to this node itself") {
				t.Errorf("check on %s: %+v", n.Name, f)
			}
		}
		n.SetBin(agent)
	}
	whole(t, l, moveLimit)
}

// Agents of the first release wait for the node with the lowest address to create the cluster. If that
// one may only join, it says so.
func TestTheFirstReleaseWaitsForANodeThatMayOnlyJoin(t *testing.T) {
	t.Parallel()
	old := releasedProgram(t, release.First)
	l := newLab(t, lab.Options{Nodes: 3, Services: webAndEcho("sourceip")})
	first := l.Nodes[0]
	for _, n := range l.Nodes[1:] {
		n.SetBin(old)
	}
	first.Config.Form = false
	require.NoError(t, l.StartAll())
	// Nobody creates the cluster.
	statusSays(t, first, "its version is older, and waits until "+first.Address()+" creates the cluster", "next: upgrade", "set `form: true` on n1")
	require.NoError(t, first.Stop())
	first.Config.Form = true
	require.NoError(t, first.Start())
	whole(t, l, formLimit)
}

// meaning is what a cluster's stored state comes to: the map, the pins, the weights, and who answers 40
// clients. It is an error while buckets move.
func meaning(t *testing.T, n *lab.Node) (string, error) {
	t.Helper()
	s, err := n.API.Status(t.Context())
	if err != nil {
		return "", err
	}
	var text strings.Builder
	for _, n := range s.Nodes {
		fmt.Fprintln(&text, n.Name, n.Listen, n.State, n.Weight)
	}
	for _, v := range s.Services {
		fmt.Fprintln(&text, v.Name, v.Address, v.MAC, v.Hash, v.Prefix, v.Buckets, v.Seed, v.Ports)
		for _, share := range v.Nodes {
			if share.Waiting+share.Inherit+share.Drain != "" {
				return "", fmt.Errorf("%s of %s: buckets move", v.Name, share.Name)
			}
			fmt.Fprintln(&text, " ", share.Name, "has", share.Own, "and keeps", share.Pinned)
		}
		for i := range 40 {
			w, err := n.API.Which(t.Context(), v.Name, fmt.Sprintf("10.%d.7.9:%d", i, 4000+i), "")
			if err != nil {
				return "", err
			}
			fmt.Fprintln(&text, " ", w.Client, w.Bucket, w.Node)
		}
	}
	return text.String(), nil
}

// All agents of a release are killed, and those of this version start with their data. The
// state means the same, also after the way back.
func TestDataMeansTheSameToBothVersions(t *testing.T) {
	longTest(t)
	forEachRelease(t, dataMeansTheSame)
}

func dataMeansTheSame(t *testing.T, l *lab.Lab, old, current string) {
	n1, n2 := l.Nodes[0], l.Nodes[1]
	n2.Config.Weight = "2"
	install(t, l, n2, old)
	net := web("sourcenet", "udp/53")
	net.Address, net.Prefix, net.Buckets = secondAddr.String()+"/24", 24, 64
	n1.Config.Services["net"] = net
	require.NoError(t, n1.WriteConfig())
	command(t, n1, "apply", "--yes")
	command(t, n1, "move", "web", "0-9", "n1")
	command(t, n1, "move", "net", "7", "n2")
	command(t, n1, "out", "n3")
	shareBecomes(t, n1, "n3", func(own int) bool { return own == 0 })
	var before string
	lab.Eventually(t, moveLimit, "the state rests", func() (err error) {
		last := before
		if before, err = meaning(t, n1); err == nil && before != last {
			err = errors.New("it has just changed")
		}
		return err
	})
	for _, bin := range []string{current, old} {
		require.NoError(t, l.KillAll())
		for _, n := range l.Nodes {
			if bin == old { // the documented step before a release follows a crash
				require.NoError(t, n.Flush())
			}
			n.SetBin(bin)
		}
		require.NoError(t, l.StartAll())
		for _, n := range l.Nodes {
			lab.Eventually(t, formLimit, "the same state as before", func() error {
				got, err := meaning(t, n)
				if err == nil && got != before {
					err = fmt.Errorf("%s has\n%s\nand before it was\n%s", n.Name, got, before)
				}
				return err
			})
		}
	}
}
