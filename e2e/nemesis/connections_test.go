package main

import (
	"errors"
	"net/netip"
	"slices"
	"testing"
	"time"

	"earshot/e2e/kernelwatch"
	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/nft/nfttest"
	"earshot/raftstore/cluster"
)

func TestOnlyANodeThatWasAwayLosesConnections(t *testing.T) {
	const s = time.Second
	n1 := []*lab.Node{{Namespace: &lab.Namespace{Name: "n1"}}}
	c := &campaign{refusals: []loss{{kernelwatch.Interval{From: 60 * s, To: 61 * s}, "n1"}}}
	c.noteLoss("n1", 10*s, 10*s)
	c.noteAbsence(n1, 20*s, 20*s+cluster.DefaultGrace-time.Millisecond)
	c.noteAbsence(n1, 40*s, 40*s+cluster.DefaultGrace)
	both := []string{"n1", "n2"}
	for name, k := range map[string]struct {
		mixedConnection
		want bool
	}{
		"open at the loss of power":      {mixedConnection{9 * s, "n1", both}, true},
		"over before that":               {mixedConnection{7 * s, "n1", both}, false},
		"accepted after that":            {mixedConnection{11 * s, "n1", both}, false},
		"reset by the node that failed":  {mixedConnection{9 * s, "n2", both}, false},
		"away for less than the grace":   {mixedConnection{20 * s, "n1", both}, false},
		"away for the grace":             {mixedConnection{40 * s, "n1", both}, true},
		"reset by the node that returns": {mixedConnection{45 * s, "n2", both}, false},
		"refused by a firewall":          {mixedConnection{60 * s, "n2", both}, true},
		"beside a firewall":              {mixedConnection{60 * s, "n2", []string{"n2", "n3"}}, false},
		"after the firewall's repair":    {mixedConnection{62 * s, "n2", both}, false},
	} {
		if got := c.mayBreak(k.mixedConnection); got != k.want {
			t.Errorf("%s: may break %v", name, got)
		}
	}
}

// resetAConnection opens a connection, and has another node than its own send a reset. It returns its own node.
func (c *campaign) resetAConnection() (accepter string, _ error) {
	client, server := c.Clients[0], netip.AddrPortFrom(shared, 80)
	open, err := load.Start(client.Namespace, load.Plan{
		Kind: load.KeepAlive, Target: server, Sources: client.SourceList(1), Rate: 50, Interval: 10 * time.Millisecond, Timeout: wholeLimit,
	})
	if err != nil {
		return "", err
	}
	err = open.Await(1, wholeLimit)
	if err == nil {
		first := open.Records()[0]
		accepter = first.Node
		other := c.Nodes[slices.IndexFunc(c.Nodes, func(n *lab.Node) bool { return n.Name != accepter })]
		reset := nfttest.Packet{From: server, To: first.Client, Protocol: nfttest.TCP, Flags: nfttest.RST}
		err = sendFrom(other, reset.Frames(other.Port.MAC, client.Port.MAC)[0])
	}
	_, stopped := open.Stop()
	return accepter, errors.Join(err, stopped)
}

func sendFrom(n *lab.Node, frame []byte) error {
	return n.Do(func() error {
		injector, err := load.NewInjector(n.Port.Device)
		if err != nil {
			return err
		}
		defer injector.Close()
		return injector.Send([][]byte{append(load.CardHeader(false), frame...)})
	})
}
