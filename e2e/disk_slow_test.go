// The FUSE library does not compile for 32-bit ARM.
//go:build !arm

package e2e

import (
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/internal/faultydisk"
	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// diskRate is the number of requests a second, of TCP and of UDP each.
const diskRate = 50

// diskCluster is a cluster under client load whose disks the test can spoil.
type diskCluster struct {
	*lab.Lab
	t       *testing.T
	disks   map[*lab.Node]*faultydisk.Disk
	clients map[string]*load.Run
}

func newDiskCluster(t *testing.T, nodes int) *diskCluster {
	t.Helper()
	if _, err := os.Stat(faultydisk.Device); err != nil {
		testenv.Missing(t, "no FUSE: %v", err)
	}
	c := &diskCluster{
		Lab: newLab(t, lab.Options{Nodes: nodes, Services: webAndEcho("sourceip-sourceport"), Mature: "0s"}),
		t:   t, disks: map[*lab.Node]*faultydisk.Disk{},
	}
	for _, n := range c.Nodes {
		d, err := faultydisk.Mount(n.Path("data"))
		require.NoError(t, err)
		c.disks[n] = d
		t.Cleanup(func() {
			assert.NoError(t, d.Close())
		})
	}
	startAgents(t, c.Lab)
	start := func(kind load.Kind, port uint16) *load.Run {
		return generate(t, c.Lab, load.Plan{
			Kind: kind, Target: netip.AddrPortFrom(serviceAddr, port), Sources: c.Clients[0].SourceList(200),
			Rate: diskRate, Timeout: 5 * time.Second,
		})
	}
	c.clients = map[string]*load.Run{"TCP": start(load.HTTP, webPort), "UDP": start(load.UDP, echoPort)}
	return c
}

// spoil does something to the disks of the nodes.
func (c *diskCluster) spoil(nodes []*lab.Node, fault func(*faultydisk.Disk) error) {
	c.t.Helper()
	for _, n := range nodes {
		require.NoError(c.t, fault(c.disks[n]))
	}
}

func hang(d *faultydisk.Disk) error { d.Hang(); return nil }

func slowSyncs(d *faultydisk.Disk) error { d.Slow(500 * time.Millisecond); return nil }

// serve waits until the clients have made the requests of so many seconds.
func (c *diskCluster) serve(seconds int) {
	c.t.Helper()
	require.NoError(c.t, c.clients["TCP"].AwaitMore(seconds*diskRate, time.Duration(seconds)*time.Second+moveLimit))
}

// warns waits until the status has a warning about the node's disk, or none about any disk for nil.
func (c *diskCluster) warns(n *lab.Node) {
	c.t.Helper()
	becomes(c.t, formLimit, c.Nodes[0], "the status of the disks", func(s status) error {
		all := strings.Join(s.Warnings, "\n")
		if n == nil && strings.Contains(all, "the disk of") || n != nil && !strings.Contains(all, n.Name+": the disk of "+n.Path("data")) {
			return fmt.Errorf("warnings %q", s.Warnings)
		}
		return nil
	})
}

// roles returns the leader and another node.
func (c *diskCluster) roles() (leader, follower *lab.Node) {
	c.t.Helper()
	leader = c.Node(ask(c.t, c.Nodes[0]).Cluster.Leader)
	return leader, c.Nodes[slices.IndexFunc(c.Nodes, func(n *lab.Node) bool { return n != leader })]
}

// waitsForDisk runs a command that cannot be committed, and must say for which disk it waits.
func (c *diskCluster) waitsForDisk(on, slow *lab.Node, args ...string) {
	c.t.Helper()
	if said := refusedCommand(c.t, on, args...); !strings.Contains(said, "waits for the disk of "+slow.Name) {
		c.t.Errorf("earshot %q says: %s", args, said)
	}
}

// commit repeats a command while it says that it waits for a disk. Any other error fails the test.
func (c *diskCluster) commit(n *lab.Node, args ...string) {
	c.t.Helper()
	lab.Eventually(c.t, time.Minute, fmt.Sprintf("earshot %q", args), func() error {
		_, err := n.Command(args...)
		if err != nil && !strings.Contains(err.Error(), "waits for the disk of") {
			c.t.Fatal(err)
		}
		return err
	})
}

// outAndIn takes a node out and brings it back.
func (c *diskCluster) outAndIn(n *lab.Node) {
	c.t.Helper()
	c.commit(n, "out", n.Name)
	sharesBecome(c.t, n, n.Name, func(own int) bool { return own == 0 })
	c.commit(n, "in", n.Name)
	sharesBecome(c.t, n, n.Name, func(own int) bool { return own > 0 })
}

// unharmed repairs the disks, and demands that no request has failed and no agent has ended.
func (c *diskCluster) unharmed() {
	c.t.Helper()
	c.spoil(c.Nodes, (*faultydisk.Disk).Repair)
	for _, n := range c.Nodes {
		command(c.t, n, "in", n.Name)
	}
	whole(c.t, c.Lab, formLimit)
	c.warns(nil)
	for what, run := range c.clients {
		noFailure(c.t, what, finish(c.t, what, run))
	}
	if lost := leasesLostBy(c.Lab); lost > 0 {
		c.t.Errorf("nodes lost their leases %d times", lost)
	}
}

// All disks are full, and the reserve takes a change. Then they hang: the next change waits, and says so.
func TestClientsAreServedWithoutDisks(t *testing.T) {
	t.Parallel()
	c := newDiskCluster(t, 3)
	leader, follower := c.roles()
	c.spoil(c.Nodes, (*faultydisk.Disk).Fill)
	c.outAndIn(follower)
	c.spoil(c.Nodes, hang)
	c.waitsForDisk(follower, leader, "out", follower.Name)
	c.warns(leader)
	c.unharmed()
}

func TestServingDoesNotDependOnDisks(t *testing.T) {
	longTest(t)
	stories := map[string]func(c *diskCluster, leader, follower *lab.Node){
		"all slow": func(c *diskCluster, leader, follower *lab.Node) {
			c.spoil(c.Nodes, slowSyncs)
			c.outAndIn(follower)
			c.warns(leader)
			c.outAndIn(leader)
		},
		"all hang for a minute": func(c *diskCluster, leader, follower *lab.Node) {
			c.spoil(c.Nodes, hang)
			c.waitsForDisk(follower, leader, "out", follower.Name)
			c.waitsForDisk(leader, leader, "in", follower.Name)
			c.serve(55)
		},
		"all full": func(c *diskCluster, leader, follower *lab.Node) {
			c.spoil(c.Nodes, (*faultydisk.Disk).Fill)
			c.outAndIn(follower)
			c.outAndIn(leader)
		},
		"a follower's hangs": func(c *diskCluster, leader, follower *lab.Node) {
			c.spoil([]*lab.Node{follower}, hang)
			command(c.t, leader, "out", follower.Name)
			c.warns(follower)
			c.serve(10)
		},
	}
	for name, story := range stories {
		for _, nodes := range []int{2, 3} {
			t.Run(fmt.Sprintf("%s/%d nodes", name, nodes), func(t *testing.T) {
				c := newDiskCluster(t, nodes)
				leader, follower := c.roles()
				story(c, leader, follower)
				c.unharmed()
			})
		}
	}
}

// A new owner still asks about each flow (rule P24) when its buckets are moved back, to a node whose disk hangs.
// It goes on asking and serving until that node has the map.
func TestBucketsMoveBackToANodeWhoseDiskHangs(t *testing.T) {
	longTest(t)
	takePlaces(t, heavyLab) // no SYN may be late
	c := newDiskCluster(t, 3)
	leader, follower := c.roles()
	moveAll := func(to *lab.Node) { command(t, leader, "move", "web", "0-1023", to.Name) }
	moveAll(follower)
	sharesBecome(t, leader, follower.Name, func(own int) bool { return own == 1024 })
	lab.Eventually(t, time.Minute, "the end of all drains", func() error {
		if said := command(t, leader, "status"); strings.Contains(said, "draining") {
			return errors.New(said)
		}
		return nil
	})
	w := watch(t, c.Lab)
	before := len(leader.Log())
	moveAll(leader)
	lab.Eventually(t, moveLimit, "the release", func() error {
		if !strings.Contains(leader.Log()[before:], "web: 100% of the clients moved") {
			return errors.New("the leader has not taken over")
		}
		return nil
	})
	c.spoil([]*lab.Node{follower}, hang)
	moveAll(follower)
	c.serve(6)
	if v := answeredOnce(t, w, load.TCP); len(v.Repeated) > 0 {
		t.Errorf("clients had to repeat their SYNs: %q", v.Repeated)
	}
	answeredOnce(t, w, load.Datagram)
	c.spoil(c.Nodes, (*faultydisk.Disk).Repair)
	command(t, leader, "move", "--unpin", "web", "0-1023")
	c.unharmed()
}
