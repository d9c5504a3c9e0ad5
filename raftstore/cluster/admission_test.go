package cluster

import (
	"maps"
	"net/netip"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func checkedService(nodes ...string) Definition {
	d := web(8)
	d.Name, d.Address = "api", netip.MustParsePrefix("192.0.2.99/24")
	d.Checks, d.Nodes = []Check{{Kind: "tcp", Target: "127.0.0.1:80"}}, nodes
	return d
}

func eligible(s *State, service string) []string {
	return slices.Sorted(maps.Keys(s.Eligible(service)))
}

func report(t *testing.T, s *State, index uint64, r SetReadiness) *State {
	t.Helper()
	r = s.Readiness(r, index)
	return mustApply(t, s, Command{SetReadiness: &r})
}

func TestANewServiceWaitsForItsChecks(t *testing.T) {
	before := three(t)
	s := mustApply(t, before, Command{Define: &Define{Definition: checkedService(), Seed: 1}})
	s = report(t, s, before.Index, SetReadiness{Node: "a"})
	require.Empty(t, eligible(s, "api"), "by a report from before the service")
	failing := SetReadiness{Node: "c", NotReady: map[string]string{"api": "refused"}, FallbackReady: map[string]bool{"api": false}}
	s = report(t, s, s.Index, failing)
	require.Empty(t, eligible(s, "api"), "while the others wait for their checks")
	s = report(t, s, s.Index, SetReadiness{Node: "a"})
	assert.Equal(t, []string{"a"}, eligible(s, "api"))
	s = mustApply(t, s, Command{Join: &Join{Name: "d", ServerID: "4", Listen: "d", Weight: 1}})
	s = report(t, s, s.Index-1, SetReadiness{Node: "d"})
	assert.False(t, s.Nodes["d"].Serves("api"), "a node that joins serves before its check")
}

func TestAServiceNamesItsNodes(t *testing.T) {
	was, is := checkedService("a"), checkedService("b")
	s := mustApply(t, three(t), Command{Define: &Define{Definition: was, Seed: 1}})
	for _, node := range s.NodeNames() {
		s = mustApply(t, s, Command{SetReadiness: &SetReadiness{Node: node}})
	}
	require.Equal(t, []string{"a"}, eligible(s, "api"))
	s = mustApply(t, s, Command{ChangeServices: &ChangeServices{Changes: []ServiceChange{{Service: "api", Was: &was, Definition: &is}}}})
	if a, b := s.Nodes["a"].NotReady["api"], s.Nodes["b"].NotReady["api"]; a != NotInNodes || b != AwaitsCheck {
		t.Errorf("a: %q, b: %q", a, b)
	}
}

func TestLocalClientsGoToAReadyNode(t *testing.T) {
	d := checkedService()
	d.LocalClients = LocalClientsRedirect
	s := mustApply(t, three(t), Command{Define: &Define{Definition: d, Seed: 1}})
	for name, listen := range map[string]string{"a": "192.0.2.1:7440", "b": "192.0.2.2:7440", "c": "[2001:db8::3]:7440"} {
		n := s.Nodes[name]
		n.Listen, n.NotReady = listen, nil
		s.Nodes[name] = n
	}
	assert.Empty(t, s.RedirectTarget("b", "api"), "a ready node redirects")
	s = report(t, s, s.Index, SetReadiness{Node: "b", NotReady: map[string]string{"api": "refused"}, FallbackReady: map[string]bool{"api": false}})
	assert.Equal(t, "a", s.RedirectTarget("b", "api"), "c has no IPv4 address")
}
