package e2e

import (
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
)

// damage is what can happen to a data directory.
type damage struct {
	name string
	// do damages the directory, and returns what undoes it before the next run; nil: nothing.
	do func(dir string, r *rand.Rand) (undo func() error, err error)
	// fatal: the agent cannot run with it.
	fatal bool
}

// damages are the kinds, the frequent ones several times.
func damages() []damage {
	changePage := func(change func(page, other []byte, r *rand.Rand)) func(string, *rand.Rand) (func() error, error) {
		return func(dir string, r *rand.Rand) (func() error, error) {
			path := filepath.Join(dir, "raft.db")
			data, err := os.ReadFile(path)
			if err != nil {
				return nil, err
			}
			size := os.Getpagesize()
			page := func() []byte { at := r.IntN(len(data)/size) * size; return data[at : at+size] }
			change(page(), slices.Clone(page()), r)
			return nil, os.WriteFile(path, data, 0o600)
		}
	}
	return []damage{
		{name: "raft.db is cut off", do: func(dir string, r *rand.Rand) (func() error, error) {
			path := filepath.Join(dir, "raft.db")
			info, err := os.Stat(path)
			if err != nil {
				return nil, err
			}
			return nil, os.Truncate(path, r.Int64N(info.Size()))
		}},
		{name: "a page is empty", do: changePage(func(page, _ []byte, _ *rand.Rand) { clear(page) })},
		{name: "a page is at the place of another", do: changePage(func(page, other []byte, _ *rand.Rand) { copy(page, other) })},
		{name: "some bytes are others", do: changePage(func(page, _ []byte, r *rand.Rand) {
			for range 16 {
				page[r.IntN(len(page))] = byte(r.Uint32())
			}
		})},
		{name: "a file is missing", do: func(dir string, r *rand.Rand) (func() error, error) {
			var files []string
			err := filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
				if path != dir {
					files = append(files, path)
				}
				return err
			})
			return nil, errors.Join(err, os.RemoveAll(files[r.IntN(len(files))]))
		}},
		{name: "it belongs to another user", do: func(dir string, _ *rand.Rand) (func() error, error) {
			return nil, filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
				return errors.Join(err, os.Chown(path, 65534, 65534))
			})
		}, fatal: true},
		{name: "it can only be read", do: onDisk(func(dir string) error {
			return unix.Mount("", dir, "", unix.MS_REMOUNT|unix.MS_RDONLY, "")
		}), fatal: true},
		{name: "its disk is full", do: onDisk(func(dir string) error {
			if err := os.WriteFile(filepath.Join(dir, "fill"), make([]byte, 16<<20), 0o600); !errors.Is(err, unix.ENOSPC) {
				return fmt.Errorf("the disk is not full: %w", err)
			}
			return nil
		})},
	}
}

// onDisk moves the directory to a small disk of its own, which change then spoils.
func onDisk(change func(dir string) error) func(string, *rand.Rand) (func() error, error) {
	return func(dir string, _ *rand.Rand) (func() error, error) {
		kept := dir + ".kept"
		err := errors.Join(os.RemoveAll(kept), os.CopyFS(kept, os.DirFS(dir)))
		if err := errors.Join(err, unix.Mount("earshot", dir, "tmpfs", 0, "size=16m,mode=700")); err != nil {
			return nil, err
		}
		undo := func() error { return unix.Unmount(dir, unix.MNT_DETACH) }
		return undo, errors.Join(os.CopyFS(dir, os.DirFS(kept)), change(dir))
	}
}

// A node whose data directory is damaged either runs as before, or ends with a reason and the next
// step. The other nodes notice nothing.
func TestDamagedDataDirectories(t *testing.T) {
	longTest(t)
	const runs = 25 // of each kind
	l := threeNodes(t)
	command(t, l.Nodes[0], "out", "n3")
	shareBecomes(t, l.Nodes[0], "n3", func(own int) bool { return own == 0 })
	n := l.Node("n3")
	awaitSnapshot(t, l.Nodes[0], n)
	require.NoError(t, n.Stop())
	dir, good := n.Path("data"), n.Path("good")
	require.NoError(t, os.CopyFS(good, os.DirFS(dir)))
	before := ownersOf(t, l.Nodes[0], "web")
	random := rand.New(rand.NewPCG(1, 2))
	for _, d := range damages() {
		t.Run(d.name, func(t *testing.T) {
			ran := 0
			for i := 0; i < runs && !t.Failed(); i++ {
				require.NoError(t, errors.Join(os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(good))))
				undo, err := d.do(dir, random)
				require.NoError(t, err)
				if runsDamaged(t, n, d) {
					ran++
				}
				if undo != nil {
					require.NoError(t, undo())
				}
				if owners := ownersOf(t, l.Nodes[0], "web"); !slices.Equal(owners, before) {
					t.Fatalf("run %d: the other nodes have another map", i)
				}
			}
			t.Logf("%d of %d agents ran as before", ran, runs)
		})
	}
	// One of the runs may have joined anew, with another disk than the good one.
	require.NoError(t, errors.Join(n.Wipe(), n.Start()))
	command(t, l.Nodes[0], "in", "n3")
	whole(t, l, formLimit)
	answersAll(t, l)
}

// awaitSnapshot fills the log until the node has a snapshot.
func awaitSnapshot(t *testing.T, operator, n *lab.Node) {
	t.Helper()
	for i := range 1100 {
		move := api.MoveRequest{Service: "web", Buckets: "7", Node: fmt.Sprintf("n%d", i%2+1)}
		require.NoError(t, operator.API.Move(t.Context(), move))
	}
	lab.Eventually(t, 2*time.Minute, "a snapshot", func() error {
		found, err := filepath.Glob(n.Path("data/snapshots/*/state.bin"))
		if err == nil && len(found) == 0 {
			err = errors.New("none yet")
		}
		return err
	})
}

// runsDamaged starts the agent as root of a systemd unit, who may not read other users' files. It
// reports whether the agent became a member again.
func runsDamaged(t *testing.T, n *lab.Node, d damage) bool {
	t.Helper()
	log := n.Path("damaged.log")
	require.NoError(t, os.RemoveAll(log))
	agent, err := n.Namespace.Start(lab.Command{Path: "setpriv", Log: log, Args: []string{
		"--bounding-set", "-dac_override,-dac_read_search", n.Bin(), "agent", "--config", n.ConfigFile(),
	}})
	require.NoError(t, err)
	joined := func() error {
		s, err := statusOf(n)
		if err == nil && agent.Alive() && (!s.Cluster.Quorum || s.node(n.Name).LeaseMS <= 0) {
			err = fmt.Errorf("%+v", s.Nodes)
		}
		if !agent.Alive() {
			return nil
		}
		return err
	}
	assert.NoError(t, lab.Poll(t.Context(), 30*time.Second, joined), "%s: the agent neither runs nor ends", d.name)
	ran := agent.Alive()
	require.NoError(t, agent.Kill())
	text, err := os.ReadFile(log)
	require.NoError(t, err)
	says := string(text)
	crashed := strings.Contains(says, "goroutine ") || strings.Contains("\n"+says, "\npanic")
	if crashed || !ran && !strings.Contains(says, "\nhint: ") || ran && d.fatal {
		t.Errorf("%s: runs: %v. It says\n%s", d.name, ran, says)
	}
	return ran
}

// A damaged log can still be read, but says something else: another node is out. Then the node has
// another map than the others, until it has fetched their state.
func TestANodeWithAnotherStateFetchesTheLeaders(t *testing.T) {
	t.Parallel()
	l := threeNodes(t)
	leader := ask(t, l.Nodes[0]).Cluster.Leader
	var others []*lab.Node
	for _, n := range l.Nodes {
		if n.Name != leader {
			others = append(others, n)
		}
	}
	out, wrong := others[0], others[1]
	command(t, l.Nodes[0], "out", out.Name)
	shareBecomes(t, l.Nodes[0], out.Name, func(own int) bool { return own == 0 })
	for _, drain := range []string{"drain=9m", "drain=8m", "drain=10m"} { // damage in the last commands looks like another history
		command(t, wrong, "service", "set", "web", drain, "--yes")
	}
	require.NoError(t, wrong.Kill())
	path := wrong.Path("data/raft.db")
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	says := `"wish":{"node":"` + out.Name + `","out":true`
	instead := strings.Replace(says, out.Name, wrong.Name, 1)
	changed := strings.ReplaceAll(string(data), says, instead)
	require.NotEqual(t, string(data), changed, "the command is not in the log")
	require.NoError(t, os.WriteFile(path, []byte(changed), 0o600))
	require.NoError(t, wrong.Start())
	lab.Eventually(t, moveLimit, "the same answers from both nodes", func() error {
		for port := range 32 {
			client := fmt.Sprintf("192.168.56.101:%d", 4000+port)
			want, err := l.Node(leader).Command("which", "web", client)
			if err != nil {
				return err
			}
			if got, err := wrong.Command("which", "web", client); err != nil || got != want {
				return fmt.Errorf("%s: %s says %q (%w), the leader %q", client, wrong.Name, got, err, want)
			}
		}
		return nil
	})
	if log := wrong.Log(); !strings.Contains(log, "state differed from the leader's") {
		t.Errorf("the node does not say what happened:\n%s", log)
	}
	command(t, l.Nodes[0], "in", out.Name)
	whole(t, l, moveLimit)
	answersAll(t, l)
}
