package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/e2e/kernelwatch"
	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/nft/rules"
)

func TestMain(m *testing.M) {
	os.Exit(lab.Program{Before: build, Run: m.Run, Roles: load.Roles()}.Main())
}

// build builds the earshot program unless EARSHOT_BIN names one.
func build() error {
	if os.Getenv("EARSHOT_BIN") != "" {
		return nil
	}
	return lab.Build("../../" + lab.DefaultBin)
}

// testOptions are the options of a short run. They log the seed.
func testOptions(t *testing.T, seed uint64, args ...string) options {
	t.Helper()
	o, err := parseOptions(append([]string{"-bound", "4"}, args...), io.Discard)
	require.NoError(t, err)
	if o.bin = os.Getenv("EARSHOT_BIN"); o.bin == "" {
		o.bin, err = filepath.Abs("../../" + lab.DefaultBin)
		require.NoError(t, err)
	}
	if seed != 0 {
		o.seed = seed
	}
	t.Logf("seed %d", o.seed)
	return o
}

// I1, I2, I5: faults under load break no rule, neither in a cluster with a majority nor in one of two
// nodes.
func TestFaults(t *testing.T) {
	for nodes, faults := range map[string]string{"3": "8", "2": "5"} {
		t.Run(nodes, func(t *testing.T) {
			var out bytes.Buffer
			err := runFaults(context.Background(), testOptions(t, 0, "-nodes", nodes, "-faults", faults), &out)
			t.Logf("%s", &out)
			require.NoError(t, err)
		})
	}
}

// I8: faults that are aimed at the active node make no second writer.
func TestFaultsOfTheActiveNode(t *testing.T) {
	if testing.Short() {
		t.Skip("a long test: run it with make stories")
	}
	var out bytes.Buffer
	err := runFaults(context.Background(), testOptions(t, 0, "-one", "-only", "active", "-faults", "12"), &out)
	t.Logf("%s", &out)
	require.NoError(t, err)
}

// Two nodes may both answer while no client reaches both, and for a moment after that.
func TestSeparationsAllowTwoAnswers(t *testing.T) {
	o := options{lease: 300 * time.Millisecond}
	c := &campaign{o: o, stalls: &lab.StallDetector{}}
	c.separations = []separation{{From: time.Second, To: 2 * time.Second}}
	for both, want := range map[kernelwatch.Interval]bool{
		{From: 1500 * time.Millisecond, To: 2*time.Second + o.yieldLimit()}:                    true,
		{From: 1500 * time.Millisecond, To: 2*time.Second + o.yieldLimit() + time.Millisecond}: false,
		{From: 999 * time.Millisecond, To: 1500 * time.Millisecond}:                            false,
	} {
		if got := c.allows(kernelwatch.Finding{Interval: both}); got != want {
			t.Errorf("both answer from %v to %v: allowed %v", both.From, both.To, got)
		}
	}
}

// I5: kill -9 of everything at random moments loses no acknowledged command.
func TestKillingEverything(t *testing.T) {
	o := testOptions(t, 0)
	o.kills = 10
	var out bytes.Buffer
	err := killLoop(context.Background(), o, &out)
	t.Logf("%s", &out)
	require.NoError(t, err)
}

// answerInAllBuckets makes a node's kernel accept new flows of all buckets, which its agent would
// never do.
func answerInAllBuckets(n *lab.Node) error {
	return n.Do(func() error {
		c, err := nftables.New()
		if err != nil {
			return err
		}
		for _, service := range []string{web, echo} {
			var all, own []nftables.SetElement
			for b := range uint32(buckets) {
				key := binary.NativeEndian.AppendUint32(nil, b)
				all = append(all, nftables.SetElement{Key: binary.NativeEndian.AppendUint16(nil, uint16(b))})
				own = append(own, nftables.SetElement{Key: key, Val: binary.NativeEndian.AppendUint32(nil, 0xea450001)})
			}
			states := &nftables.Set{
				Table: &nftables.Table{Family: nftables.TableFamilyINet, Name: rules.TableName}, Name: service + "_states",
				IsMap: true, KeyType: nftables.TypeMark, DataType: nftables.TypeMark,
			}
			c.FlushSet(states)
			if err := c.SetAddElements(states, own); err != nil {
				return err
			}
			ownSet := &nftables.Set{Table: states.Table, Name: service + "_own"}
			heardSet := &nftables.Set{Table: &nftables.Table{Family: nftables.TableFamilyNetdev, Name: rules.TableName}, Name: service + "_heard"}
			if err := errors.Join(c.SetAddElements(ownSet, all), c.SetAddElements(heardSet, all)); err != nil {
				return err
			}
		}
		// Otherwise the agent repairs it. The pause comes last, because the write must fall within the rest of the lease.
		if err := n.Pause(); err != nil {
			return err
		}
		return c.Flush()
	})
}

// The checks find a node that resets a connection of another one, one that answers in the buckets of others, and a gap.
func TestChecksFindViolations(t *testing.T) {
	c := startCampaign(t, testOptions(t, 1))
	for _, failed := range []bool{false, true} {
		accepter, err := c.resetAConnection()
		require.NoError(t, err)
		if failed {
			c.noteLoss(accepter, c.whole, c.monitor.Now())
		}
		err = c.stopClients()
		found := errors.Is(err, errViolation) && strings.Contains(err.Error(), "connections of living nodes were reset")
		assert.NotEqual(t, failed, found, "a reset on the wire counts unless its node has failed: %v", err)
		require.NoError(t, c.startClients())
	}
	for _, run := range c.clients { // the node answers only for the rest of its lease
		require.NoError(t, run.Await(10, wholeLimit))
	}
	err := c.inject(faultKind{name: "usurp", inject: func(a *injection) error {
		return errors.Join(answerInAllBuckets(a.Nodes[1]), a.wait(time.Second), a.Nodes[1].Resume())
	}})
	assert.ErrorIs(t, err, errViolation)
	assert.ErrorContains(t, err, "both accept new flows in web")
	if err := c.stopClients(); !errors.Is(err, errViolation) || !strings.Contains(err.Error(), "answered twice") {
		t.Errorf("two answers on the wire: %v", err)
	}
	require.NoError(t, c.startClients())
	// All agents are paused, and this fault may not lose the quorum. It lasts long, because stalls
	// of the machine raise the bound.
	err = c.inject(faultKind{name: "silence", inject: func(a *injection) error {
		for _, n := range a.Nodes {
			err = errors.Join(err, n.Pause())
		}
		return errors.Join(a.wait(5*c.o.bound()), a.Nodes[0].Resume(), a.Nodes[1].Resume(), a.Nodes[2].Resume())
	}})
	assert.ErrorIs(t, err, errViolation)
	assert.ErrorContains(t, err, "no node accepts new flows in echo")
}

// Each frame is answered once while buckets move, and the judge finds out if a node answers those of
// others.
func TestFramesAreAnsweredOnce(t *testing.T) {
	o := testOptions(t, 0, "-frames", "50000", "-lease", "1s")
	var out bytes.Buffer
	err := judgeFrames(context.Background(), o, &out)
	t.Logf("%s", &out)
	require.NoError(t, err)
	j, err := newFrameJudge(context.Background(), o)
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, j.close())
	})
	require.NoError(t, answerInAllBuckets(j.Nodes[1]))
	err = j.run(context.Background(), io.Discard)
	require.ErrorIs(t, err, errViolation)
	// The error names only the first frames, and either peer may own all of them.
	assert.Regexp(t, `answered by \[(n1 n2|n2 n3)\]`, err.Error())
}

// The operator finds a command that succeeded and is lost.
func TestOperatorFindsLoss(t *testing.T) {
	p := &operator{testCluster: &testCluster{}, pins: make([]setting, buckets)}
	p.pins[3].attempt("n1", "n1")
	p.pins[3].acknowledged()
	p.out = setting{sure: no}
	s := status(t, "7", "in")
	assert.ErrorContains(t, p.lost(s), `bucket 3 is pinned to ""`)
	p.pins[3].found("")
	p.pins[7].attempt("n1", "n1")
	assert.NoError(t, p.lost(s))
	assert.ErrorContains(t, p.lost(status(t, "7", "out")), "n3 is out")
}

// Wrong options are refused. Without a seed, the tool chooses one.
func TestOptions(t *testing.T) {
	_, err := parseOptions([]string{"-nodes", "1"}, io.Discard)
	assert.Error(t, err, "one node taken")
	o, err := parseOptions([]string{"-minutes", "1"}, io.Discard)
	if err != nil || o.faults != 0 || o.seed == 0 || o.bound() != 900*time.Millisecond {
		t.Errorf("%+v, %v", o, err)
	}
	_, err = choose(faults(3), "no such")
	assert.Error(t, err, "unknown fault taken")
	if some, err := choose(faults(3), "leader"); err != nil || len(some) != 2 {
		t.Errorf("%v, %v", some, err)
	}
}

// status is that of a cluster whose web service has buckets pinned to n1.
func status(t *testing.T, pinned, state string) api.Status {
	t.Helper()
	return api.Status{
		Nodes: []api.NodeStatus{{Name: "n1", State: "in"}, {Name: "n3", State: state}},
		Services: []api.ServiceStatus{{Name: web, Buckets: buckets, Nodes: []api.ShareStatus{
			{Name: "n1", Own: "0-63", Pinned: pinned}, {Name: "n3"},
		}}},
	}
}
