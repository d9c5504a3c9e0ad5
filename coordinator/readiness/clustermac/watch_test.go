package clustermac

import (
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/netcheck"
	"earshot/coordinator/status/warning"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

var vip = netip.MustParseAddr("192.0.2.20")

// stateWith has one service, whose mode has last changed at an index.
func stateWith(mode string, since uint64) *cluster.State {
	st := cluster.NewState()
	st.Index, st.Nodes["n1"] = since, cluster.Node{Name: "n1"}
	st.Services["web"] = cluster.Service{
		Name: "web", Address: netip.PrefixFrom(vip, 24), MACMode: mode,
		Relay: cluster.Relay{Unicast: mode == cluster.MACModeUnicast, Since: since},
	}
	return st
}

// network is two nodes behind a switch that drops the cluster MAC for some time.
type network struct {
	until    time.Time
	absent   string
	refusal  error
	noQuorum bool
	changed  time.Time
}

func (n *network) drops() bool { return time.Now().Before(n.until) && n.changed.IsZero() }

func (n *network) signs() []Sign {
	if n.drops() {
		return []Sign{{vip, Missed}}
	}
	return nil
}

func (n *network) TestFrames(context.Context, []netip.Addr) []netcheck.Report {
	<-time.After(1200 * time.Millisecond)
	c := spec.TestCounts{Broadcast: 12, Foreign: 12}
	if !n.drops() {
		c.Cluster = 12
	}
	report := func(node, peer string) netcheck.Report {
		heard := spec.TestResult{Service: "web", Address: vip, MAC: "01:00:5e:00:02:14", From: map[string]spec.TestCounts{peer: c}}
		return netcheck.Report{Node: node, Heard: []spec.TestResult{heard}}
	}
	return []netcheck.Report{report("n1", "n2"), report("n2", "n1"), {Node: "n3", Error: n.absent}}
}

func (n *network) TakeUnicast(_ context.Context, _ []netip.Addr, before func()) error {
	if n.refusal == nil {
		before()
		n.changed = time.Now()
	}
	return n.refusal
}

func TestOnlyALastingFaultChangesTheModeU12(t *testing.T) {
	for name, c := range map[string]struct {
		lasts   time.Duration
		network network
		changes bool
		warning string
	}{
		"it lasts":            {lasts: time.Hour, changes: true},
		"it passes":           {lasts: 6 * time.Second},
		"a node is busy":      {lasts: time.Hour, network: network{absent: "timeout"}, warning: "n3 takes no part in the tests"},
		"a node cannot relay": {lasts: time.Hour, network: network{refusal: errors.New("n2: a bond")}, warning: "the mode cannot change (n2: a bond)"},
		"there is no quorum":  {lasts: time.Hour, network: network{noQuorum: true}, warning: "without a quorum"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n, began, log := &c.network, time.Now(), slog.New(slog.DiscardHandler)
				n.until = began.Add(c.lasts)
				st := stateWith("multicast", 0)
				w := New(Config{
					Node: "n1", State: func() *cluster.State { return st }, Signs: n.signs, HasQuorum: func() bool { return !n.noQuorum },
					Fallbacks: Open("n1", "", nil, log), Log: log,
				})
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				require.NoError(t, w.Run(ctx, n))
				require.Equal(t, c.changes, !n.changed.IsZero())
				if c.changes {
					assert.Less(t, n.changed.Sub(began), 8*time.Second)
					assert.Len(t, w.Fallbacks.Warnings(stateWith(cluster.MACModeUnicast, 7)), 1)
				}
				if c.warning == "" {
					assert.Empty(t, w.Warnings())
				} else if assert.Len(t, w.Warnings(), 1) {
					assert.Contains(t, w.Warnings()[0].Text, c.warning)
					assert.Equal(t, warning.AllClients, w.Warnings()[0].Clients)
				}
			})
		})
	}
}

func TestAFallbackEndsWithTheNextChangeOfTheModeU13(t *testing.T) {
	dir, log := t.TempDir(), slog.New(slog.DiscardHandler)
	f, fallen := Open("n1", dir, nil, log), stateWith(cluster.MACModeUnicast, 7)
	_, err := f.Learn(t.Context(), []Fallback{{Address: vip, Was: "stealth", Cause: "a filter"}})
	require.NoError(t, err)
	assert.Len(t, f.follow(stateWith("stealth", 0)), 1, "the commit is under way")
	f.save(f.follow(fallen))

	f = Open("n1", dir, nil, log)
	assert.Len(t, f.follow(stateWith("stealth", 0)), 1, "a node that starts applies old states first")
	assert.Equal(t, []netip.Addr{vip}, f.Addresses(fallen))
	assert.Contains(t, f.Warnings(fallen)[0].Text, "because a filter; after a repair, go back with `earshot service set web mac_mode=stealth`")

	_, err = f.Learn(t.Context(), []Fallback{{Address: vip, Since: 7, Seen: true}, {Address: vip, Since: 7}})
	require.NoError(t, err)
	assert.Empty(t, f.Warnings(fallen), "a node that was down does not bring the warning back")
	assert.Len(t, f.Addresses(fallen), 1)

	byHand := stateWith(cluster.MACModeUnicast, 20)
	assert.Empty(t, f.Addresses(byHand), "the node has missed the way back")
	assert.Empty(t, f.follow(byHand))
}
