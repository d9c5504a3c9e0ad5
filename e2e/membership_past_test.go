package e2e

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// Machines from the past: nodes that a recovery gave up, snapshots, images and clones.

// rejoinLimit is the time limit until a cluster is healthy again, on a busy machine.
const rejoinLimit = 45 * time.Second

// A nodePosition is a node's place in a cluster.
type nodePosition struct {
	nodes int
	leads bool
}

var nodePositions = map[string]nodePosition{
	"voter":     {nodes: 2, leads: true},
	"non-voter": {nodes: 2, leads: false},
	"leader":    {nodes: 3, leads: true},
	"follower":  {nodes: 3, leads: false},
}

// inEachPosition runs a test for the node in each position. Only the position named short runs with -short.
func inEachPosition(t *testing.T, short string, test func(t *testing.T, l *lab.Lab, n, other *lab.Node)) {
	t.Parallel()
	for name, p := range nodePositions {
		t.Run(name, func(t *testing.T) {
			if name != short {
				onlyInStories(t)
			}
			t.Parallel()
			l := newCluster(t, lab.Options{Nodes: p.nodes, Mature: "200ms", Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
			if p.nodes == 2 {
				singleVote(t, l)
				armed(t, l)
			}
			awaitFirstMoves(t, l)
			leader := l.Node(ask(t, l.Nodes[0]).Cluster.Leader)
			follower := l.Node(l.Names(leader)[0])
			if p.leads {
				test(t, l, leader, follower)
			} else {
				test(t, l, follower, leader)
			}
		})
	}
}

// allHealthy waits until these nodes are the members, and each has a lease, so many services and no warning.
func allHealthy(t *testing.T, services int, members ...*lab.Node) {
	t.Helper()
	took := lab.Eventually(t, rejoinLimit, "all nodes are healthy", func() error {
		for _, n := range members {
			s, err := n.API.StatusWithoutFlows(t.Context())
			if err != nil {
				return fmt.Errorf("%s: %w", n.Name, err)
			}
			complete := s.Cluster.Quorum && len(s.Nodes) == len(members) && len(s.Services) == services
			if !complete || len(s.Details) > 0 {
				return fmt.Errorf("%s has %d nodes, %d services and the warnings %+v", n.Name, len(s.Nodes), len(s.Services), s.Details)
			}
		}
		return nil
	})
	t.Logf("healthy after %v", took)
}

// watchClients starts a capture, new connections from all clients, and open connections from some. The function that it returns
// demands that no SYN was answered twice, that no open connection broke, and that all clients are served in the end.
func watchClients(t *testing.T, l *lab.Lab, connected []netip.Addr) (judge func()) {
	t.Helper()
	w := watch(t, l)
	fresh, lasting := newConnections(l), openConnections(l)
	fresh.Rate, fresh.Timeout = 100, takeOverLimit
	lasting.Rate, lasting.Count, lasting.Timeout, lasting.Sources = 100, 20, rejoinLimit, connected
	news, open := generate(t, l, fresh), generate(t, l, lasting)
	require.NoError(t, open.AwaitMore(2*lasting.Count, moveLimit))
	return func() {
		t.Helper()
		since := time.Now()
		require.NoError(t, news.AwaitMore(100, moveLimit))
		noFailure(t, "open connections", finish(t, "open connections", open))
		noFailure(t, "new connections in the end", finish(t, "new connections", news).Since(since))
		v, err := w.Answers(load.TCP)
		require.NoError(t, err)
		if len(v.Twice) > 0 {
			t.Errorf("%d of %d SYNs were answered twice, such as %s", len(v.Twice), v.Asked, v.Twice[0])
		}
	}
}

// clientsAt are addresses whose buckets the node owns.
func clientsAt(t *testing.T, l *lab.Lab, n *lab.Node) []netip.Addr {
	t.Helper()
	service, owners := ask(t, n).service("web"), ownersOf(t, n, "web")
	return slices.DeleteFunc(l.Clients[0].SourceList(200), func(a netip.Addr) bool { return service.ownerOfSource(owners, a) != n.Name })
}

// imageOf copies the data directory of a running node.
func imageOf(t *testing.T, n *lab.Node) string {
	t.Helper()
	image := t.TempDir()
	require.NoError(t, n.Pause())
	require.NoError(t, os.CopyFS(image, os.DirFS(n.Config.DataDir)))
	require.NoError(t, n.Resume())
	return image
}

func bootsFrom(t *testing.T, l *lab.Lab, n *lab.Node, image string) {
	t.Helper()
	losesPower(t, l, n)
	require.NoError(t, n.Wipe())
	require.NoError(t, os.CopyFS(n.Config.DataDir, os.DirFS(image)))
	hasPower(t, l, n)
}

// spareFor adds a machine with a node's name and config, at another address.
func spareFor(t *testing.T, l *lab.Lab, n *lab.Node) *lab.Node {
	t.Helper()
	spare, err := l.AddNode()
	require.NoError(t, err)
	serveOn(t, spare)
	spare.Config.Node, spare.Config.Peers, spare.Config.HTTP = n.Name, n.Config.Peers, n.Config.HTTP
	return spare
}

func cloneOf(t *testing.T, l *lab.Lab, n *lab.Node) *lab.Node {
	t.Helper()
	clone := spareFor(t, l, n)
	require.NoError(t, os.CopyFS(clone.Config.DataDir, os.DirFS(imageOf(t, n))))
	return clone
}

// freeze makes a node its own snapshot with RAM. The machine that it returns goes on in its place, with its disk, MAC and address.
func freeze(t *testing.T, l *lab.Lab, n *lab.Node) *lab.Node {
	t.Helper()
	testenv.Tool(t, "ip")
	twin := spareFor(t, l, n)
	twin.Config.Listen = n.Config.Listen
	shellBy(t, twin.Namespace.Run, "ip -4 address flush dev eth1")
	require.NoError(t, n.Pause())
	require.NoError(t, n.Port.Unplug())
	require.NoError(t, os.CopyFS(twin.Config.DataDir, os.DirFS(n.Config.DataDir)))
	require.NoError(t, twin.SetMAC(n.Port.MAC))
	require.NoError(t, twin.AddAddress(n.Port.Addr.String()+"/24"))
	require.NoError(t, l.SetLink(twin, true))
	require.NoError(t, twin.Start())
	require.NoError(t, twin.AwaitReady(formLimit))
	return twin
}

// moveOn makes changes that a snapshot lacks. A reboot also moves the only vote.
func moveOn(t *testing.T, l *lab.Lab, n *lab.Node, reboots bool, members []*lab.Node) {
	t.Helper()
	if reboots {
		require.NoError(t, n.ShutDown())
		losesPower(t, l, n)
		hasPower(t, l, n)
	}
	allHealthy(t, 1, members...)
	command(t, n, "out", "--wait")
	command(t, n, "service", "add", secondAddr.String(), "80", "--name", "new", "check=none", "--yes")
	allHealthy(t, 2, members...)
}

// stillOut demands that the change after the snapshot holds, and that the node serves again on command.
func stillOut(t *testing.T, n *lab.Node, members []*lab.Node) {
	t.Helper()
	allHealthy(t, 2, members...)
	state := ask(t, n).node(n.Name).State
	assert.Equal(t, api.StateOut, state, n.Name)
	command(t, n, "in")
	shareBecomes(t, n, n.Name, func(own int) bool { return own > 0 })
	allHealthy(t, 2, members...)
}

func rollBackDisk(reboots bool) func(*testing.T, *lab.Lab, *lab.Node, *lab.Node) {
	return func(t *testing.T, l *lab.Lab, n, other *lab.Node) {
		image := imageOf(t, n)
		moveOn(t, l, n, reboots, l.Nodes)
		judge := watchClients(t, l, clientsAt(t, l, other))
		bootsFrom(t, l, n, image)
		stillOut(t, n, l.Nodes)
		judge()
	}
}

func rollBackWithRAM(reboots bool) func(*testing.T, *lab.Lab, *lab.Node, *lab.Node) {
	return func(t *testing.T, l *lab.Lab, n, other *lab.Node) {
		members, meanwhile := slices.Clone(l.Nodes), slices.Clone(l.Nodes)
		twin := freeze(t, l, n)
		meanwhile[slices.Index(members, n)] = twin
		moveOn(t, l, twin, reboots, meanwhile)
		judge := watchClients(t, l, clientsAt(t, l, other))
		losesPower(t, l, twin)
		if reboots { // a large snapshot loads for longer than a lease
			statusSays(t, other, "[node_failed]")
		}
		require.NoError(t, n.Port.Replug())
		require.NoError(t, n.Resume())
		stillOut(t, n, members)
		judge()
	}
}

func TestRollbackOfADisk(t *testing.T) { inEachPosition(t, "", rollBackDisk(false)) }

func TestRollbackOfADiskAcrossAReboot(t *testing.T) { inEachPosition(t, "", rollBackDisk(true)) }

func TestRollbackWithRAM(t *testing.T) { inEachPosition(t, "voter", rollBackWithRAM(false)) }

func TestRollbackWithRAMAcrossAReboot(t *testing.T) { inEachPosition(t, "", rollBackWithRAM(true)) }

// A machine without a clock battery boots from an image, with the image's time. The lab has one clock, so the process
// after the image gets the number of tomorrow instead.
func TestAnImageWithAnOldProcessNumber(t *testing.T) {
	inEachPosition(t, "non-voter", func(t *testing.T, l *lab.Lab, n, other *lab.Node) {
		image := imageOf(t, n)
		require.NoError(t, n.Kill())
		require.NoError(t, setLastProcess(n, time.Now().Add(24*time.Hour)))
		require.NoError(t, n.Start())
		require.NoError(t, n.AwaitReady(formLimit))
		moveOn(t, l, n, false, l.Nodes)
		judge := watchClients(t, l, clientsAt(t, l, other))
		bootsFrom(t, l, n, image)
		stillOut(t, n, l.Nodes)
		judge()
	})
}

func setLastProcess(n *lab.Node, started time.Time) error {
	db, err := bbolt.Open(filepath.Join(n.Config.DataDir, "raft.db"), 0o600, nil)
	if err != nil {
		return err
	}
	err = db.Update(func(tx *bbolt.Tx) error {
		conf, key := tx.Bucket([]byte("conf")), []byte("Earshot")
		var record map[string]json.RawMessage
		err := json.Unmarshal(conf.Get(key), &record)
		if err != nil {
			return err
		}
		record["process"] = fmt.Append(nil, started.UnixNano())
		data, err := json.Marshal(record)
		return errors.Join(err, conf.Put(key, data))
	})
	return errors.Join(err, db.Close())
}

func failoverAfterAClone(originalDies bool) func(*testing.T, *lab.Lab, *lab.Node, *lab.Node) {
	return func(t *testing.T, l *lab.Lab, n, other *lab.Node) {
		members := slices.Clone(l.Nodes)
		dies, stays := other, n
		if originalDies {
			dies, stays = n, other
		}
		clone := cloneOf(t, l, n)
		judge := watchClients(t, l, clientsAt(t, l, stays))
		endsSaying(t, clone, "copy")
		losesPower(t, l, clone)
		allHealthy(t, 1, members...)
		losesPower(t, l, dies)
		becomes(t, takeOverLimit, stays, "the failover", func(s status) error {
			owners, err := s.service("web").owners()
			if err == nil && slices.Contains(owners, dies.Name) {
				return fmt.Errorf("%s has buckets", dies.Name)
			}
			return err
		})
		judge()
	}
}

func TestACloneHasRunAndItsOriginalDies(t *testing.T) {
	inEachPosition(t, "voter", failoverAfterAClone(true))
}

func TestACloneHasRunAndAnotherNodeDies(t *testing.T) {
	inEachPosition(t, "", failoverAfterAClone(false))
}

// All nodes but one lose their power. The admin recovers that one, and then the power returns.
func TestLostNodesBootAfterARecovery(t *testing.T) {
	t.Parallel()
	for _, size := range []int{2, 3, 5} {
		t.Run(fmt.Sprint(size, " nodes"), func(t *testing.T) {
			if size == 5 {
				onlyInStories(t)
			}
			t.Parallel()
			l := newLab(t, lab.Options{Nodes: size})
			all := initAndJoinAll(t, l)
			lost, survivor := all[:size-1], all[size-1]
			for _, m := range lost {
				require.NoError(t, l.SetLink(m.Node, false))
				m.KillUnit()
			}
			survivor.sh("systemctl disable --now earshot; earshot recover --yes; systemctl start earshot")
			awaitStatus(t, survivor.Node, "the survivor serves all", func(s api.Status) error { return lab.Whole(s, survivor.Name) })
			judge := watchClients(t, l, l.Clients[0].SourceList(200))
			for _, m := range lost {
				m.sh("earshot flush")
				require.NoError(t, l.SetLink(m.Node, true))
			}
			for _, m := range lost {
				m.sh("systemctl start earshot")
			}
			allHealthy(t, 1, l.Nodes...)
			awaitShares(t, "all nodes serve", all...)
			judge()
			for _, m := range lost {
				m.sh("test -s /var/lib/earshot/replaced-*/raft.db")
			}
		})
	}
}

func initAndJoinAll(t *testing.T, l *lab.Lab) []*machine {
	t.Helper()
	all := []*machine{newMachine(t, l.Nodes[0])}
	all[0].sh("earshot init " + serviceAddr.String() + " 80")
	for _, n := range l.Nodes[1:] {
		m := newMachine(t, n)
		m.join(all[0].sh("earshot invite"))
		all = append(all, m)
	}
	allHealthy(t, 1, l.Nodes...)
	return all
}

// The manual's way back to an old state: without the recovery, the newer state of the others would win.
func TestAWholeClusterIsRolledBackOnPurpose(t *testing.T) {
	longTest(t)
	l := threeNodes(t)
	n := l.Nodes[0]
	image := imageOf(t, n)
	moveOn(t, l, n, false, l.Nodes)
	for _, each := range l.Nodes {
		require.NoError(t, each.Stop())
		require.NoError(t, each.Flush())
	}
	require.NoError(t, n.Wipe())
	require.NoError(t, os.CopyFS(n.Config.DataDir, os.DirFS(image)))
	command(t, n, "recover", "--config", n.ConfigFile(), "--yes")
	require.NoError(t, n.Start())
	require.NoError(t, n.AwaitReady(formLimit))
	require.NoError(t, l.StartAll())
	statusSays(t, n, "n2 discarded its own cluster state", "n3 discarded its own cluster state", "service new existed")
	command(t, n, "status", "--seen")
	allHealthy(t, 1, l.Nodes...)

	// The manual's undo, after the others have rejoined.
	for _, each := range l.Nodes {
		require.NoError(t, each.Stop())
		require.NoError(t, each.Flush())
	}
	for _, each := range l.Nodes {
		kept := "replaced-*"
		if each == n {
			kept = "../data.before-recover-*"
		}
		shellBy(t, each.Namespace.Run, fmt.Sprintf("cd %s && rm -r raft.db snapshots && cp -a %s/raft.db %[2]s/snapshots .", each.Config.DataDir, kept))
	}
	require.NoError(t, l.StartAll())
	allHealthy(t, 2, l.Nodes...)
}

// A recovered history wins, but not that of a node which the cluster has removed.
func TestARemovedNodeStaysOutAfterItsOwnRecovery(t *testing.T) {
	t.Parallel()
	for _, why := range []string{"forgotten", "replaced this node's key"} {
		t.Run(why, func(t *testing.T) {
			t.Parallel()
			l := threeNodes(t)
			members, gone := l.Nodes[:2], l.Nodes[2]
			losesPower(t, l, gone)
			awaitStatus(t, members[0], "the others serve", func(s api.Status) error { return lab.Whole(s, l.Names(gone)...) })
			command(t, members[0], "forget", gone.Name)
			if strings.Contains(why, "key") {
				rotateKey(t, members[0])
			}
			command(t, gone, "recover", "--config", gone.ConfigFile(), "--yes")
			judge := watchClients(t, l, l.Clients[0].SourceList(200))
			require.NoError(t, gone.Flush())
			require.NoError(t, l.SetLink(gone, true))
			endsSaying(t, gone, why)
			allHealthy(t, 1, members...)
			judge()
		})
	}
}

// After the first rollback, both logs begin behind one of Raft's snapshots. That is older than the state which the node takes next.
func TestASecondRollback(t *testing.T) {
	inEachPosition(t, "", func(t *testing.T, l *lab.Lab, n, other *lab.Node) {
		rollBackDisk(false)(t, l, n, other)
		command(t, n, "service", "remove", "new", "--yes")
		rollBackWithRAM(true)(t, l, n, other)
	})
}
