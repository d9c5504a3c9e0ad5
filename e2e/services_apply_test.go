package e2e

import (
	"fmt"
	"maps"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

const strayPort = 8080

// redefined changes the service web in a node's file and applies it.
func redefined(t *testing.T, n *lab.Node, change func(*lab.Service)) string {
	t.Helper()
	n.Config.Services = maps.Clone(n.Config.Services)
	service := n.Config.Services["web"]
	change(&service)
	n.Config.Services["web"] = service
	require.NoError(t, n.WriteConfig())
	return command(t, n, "apply", "--yes")
}

// settled waits until all nodes report the service as wanted and no bucket is being taken over.
func settled(t *testing.T, l *lab.Lab, wanted func(serviceStatus) bool) {
	t.Helper()
	took := lab.Eventually(t, moveLimit, "all nodes have taken the change in", func() error {
		for _, n := range l.Nodes {
			s, err := statusOf(n)
			if err != nil {
				return err
			}
			web := s.service("web")
			if !wanted(web) {
				return fmt.Errorf("%s says %s with %d buckets", n.Name, web.Hash, web.Buckets)
			}
			if _, err := web.owners(); err != nil {
				return err
			}
		}
		return nil
	})
	t.Logf("taken in after %v", took)
}

// I1, I3: a service gets another hash, other ports, another number of buckets and another drain
// under load. All open connections stay with their nodes, also those to a port that the service
// gets later.
func TestApplyBreaksNoConnection(t *testing.T) {
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	w := watch(t, l)
	strays := openConnections(l)
	strays.Target = netip.AddrPortFrom(serviceAddr, strayPort)
	news, open, stray := generate(t, l, newConnections(l)), generate(t, l, openConnections(l)), generate(t, l, strays)
	wait(t, news)
	for i, step := range []struct {
		what   string
		change func(*lab.Service)
		moves  bool
		seen   func(serviceStatus) bool
	}{
		{what: "hash", change: func(s *lab.Service) { s.Hash = "sourceip-sourceport" }, moves: true,
			seen: func(v serviceStatus) bool { return v.Hash == "sourceip-sourceport" }},
		{what: "ports", change: func(s *lab.Service) { s.Ports = []string{"tcp/80", "tcp/8080"} }, moves: true, seen: func(serviceStatus) bool { return true }},
		{what: "more buckets", change: func(s *lab.Service) { s.Buckets = 4096 }, moves: true, seen: func(v serviceStatus) bool { return v.Buckets == 4096 }},
		{what: "drain", change: func(s *lab.Service) { s.Drain = lab.Duration(2 * time.Minute) }, seen: func(serviceStatus) bool { return true }},
		{what: "fewer buckets and a hash", change: func(s *lab.Service) { s.Hash, s.Buckets = "sourceip", 512 }, moves: true,
			seen: func(v serviceStatus) bool { return v.Hash == "sourceip" && v.Buckets == 512 }},
	} {
		out := redefined(t, l.Nodes[i%len(l.Nodes)], func(s *lab.Service) {
			*s = l.Nodes[0].Config.Services["web"]
			step.change(s)
		})
		l.Nodes[0].Config.Services = l.Nodes[i%len(l.Nodes)].Config.Services
		if handed := strings.Contains(out, "spread anew"); handed != step.moves {
			t.Errorf("%s: handed over %v:\n%s", step.what, handed, out)
		}
		settled(t, l, step.seen)
		wait(t, news)
	}
	noFailure(t, "new connections", finish(t, "new connections", news))
	noFailure(t, "open connections", finish(t, "open connections", open))
	noFailure(t, "open connections to another port", finish(t, "open connections to another port", stray))
	if v := answeredOnce(t, w, load.TCP); v.Unanswered > 0 {
		t.Errorf("%d SYNs never answered", v.Unanswered)
	}
}

// A node whose config differs reports it until the config is corrected and read again. A refused
// change has a reason and changes nothing.
func TestApplyRefusesAndRemoves(t *testing.T) {
	t.Parallel()
	services := webAndEcho("sourceip")
	l := newCluster(t, lab.Options{Nodes: 3, Services: services})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	redefined(t, n1, func(s *lab.Service) { s.Drain = lab.Duration(90 * time.Second) })
	inStatus(t, n1, "! n2, n3: service web: the cluster has drain: 1m30s, not 1h0m0s", true)
	n2.Config.Services = n1.Config.Services
	require.NoError(t, n2.WriteConfig())
	if out := command(t, n2, "reload"); !strings.Contains(out, "no changes") { // it has what the cluster has
		t.Errorf("reload says %q", out)
	}
	inStatus(t, n1, "! n3: service web", true)

	n1.Config.Services = maps.Clone(n1.Config.Services)
	other := n1.Config.Services["web"]
	other.Address = "192.168.56.99/24"
	n1.Config.Services["web"] = other
	require.NoError(t, n1.WriteConfig())
	r, err := n1.Run("apply", "--yes")
	if err != nil || r.Code != 1 || !strings.Contains(r.Stderr, "cannot be changed") || !strings.Contains(r.Stderr, "hint: ") {
		t.Errorf("another address: %+v, %v", r, err)
	}
	n1.Config.Services["web"] = n2.Config.Services["web"]

	// The service echo is removed, and nodes that still have it in their config do not bring it
	// back.
	delete(n1.Config.Services, "echo")
	require.NoError(t, n1.WriteConfig())
	testenv.Contains(t, command(t, n1, "apply", "--yes"), "echo: not in the file; it stays in the cluster")
	command(t, n1, "apply", "--yes", "--prune")
	inStatus(t, n1, "! n2, n3: service echo of this node's config was removed from the cluster", true)
	require.NoError(t, n2.Stop())
	require.NoError(t, n2.Start())
	whole(t, l, formLimit)
	if s := ask(t, n2); len(s.Services) != 1 {
		t.Errorf("after a restart there are services %+v", s.Services)
	}

	// Without a service, no node has the address.
	n1.Config.Services = map[string]lab.Service{"new": {
		Address: secondAddr.String() + "/24", Interface: "eth1", Buckets: 64,
	}}
	require.NoError(t, n1.WriteConfig())
	command(t, n1, "apply", "--yes", "--prune")
	lab.Eventually(t, moveLimit, "the address is gone from every node", func() error {
		for _, n := range l.Nodes {
			traces, err := n.Snapshot()
			if err != nil {
				return err
			}
			if strings.Contains(traces, serviceAddr.String()+"/32") || !strings.Contains(traces, secondAddr.String()+"/32") {
				return fmt.Errorf("%s has %s", n.Name, traces)
			}
		}
		return nil
	})
}
