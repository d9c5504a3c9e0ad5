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

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

const apiPort = 8443

// serveAPI starts the server of the second service on some nodes.
func serveAPI(t *testing.T, nodes ...*lab.Node) {
	t.Helper()
	require.NoError(t, load.NewServers(load.Service{HTTP: []string{fmt.Sprintf(":%d", apiPort)}}).Start(nodes...))
}

// awaitStatus polls a node's status until it passes a test.
func awaitStatus(t *testing.T, n *lab.Node, what string, test func(api.Status) error) {
	t.Helper()
	lab.Eventually(t, moveLimit, what, func() error {
		s, err := n.API.Status(t.Context())
		if err != nil {
			return err
		}
		return test(s)
	})
}

// owners passes when exactly these nodes have buckets of a service, and answer in all of them.
func owners(service string, nodes ...string) func(api.Status) error {
	return sharesPass(service, func(share api.ShareStatus) bool {
		return (share.Own != "") == slices.Contains(nodes, share.Name) && share.Waiting == ""
	})
}

// settledOn is owners when all drains are over, too.
func settledOn(service string, nodes ...string) func(api.Status) error {
	return func(s api.Status) error {
		drained := sharesPass(service, func(share api.ShareStatus) bool { return share.Inherit+share.Drain == "" })
		return errors.Join(owners(service, nodes...)(s), drained(s))
	}
}

func sharesPass(service string, pass func(api.ShareStatus) bool) func(api.Status) error {
	return func(s api.Status) error {
		i := slices.IndexFunc(s.Services, func(v api.ServiceStatus) bool { return v.Name == service })
		if i < 0 {
			return errors.New("no such service")
		}
		if v := s.Services[i]; v.Ownerless != "" || slices.ContainsFunc(v.Nodes, func(share api.ShareStatus) bool { return !pass(share) }) {
			return fmt.Errorf("the shares are %+v", v.Nodes)
		}
		return nil
	}
}

func noWarning(s api.Status) error {
	if !s.Cluster.Quorum || len(s.Warnings) > 0 {
		return fmt.Errorf("quorum %v, warnings %q", s.Cluster.Quorum, s.Warnings)
	}
	return nil
}

// startWithoutServices starts the agents, and waits until each knows all nodes and has no warning.
func startWithoutServices(t *testing.T, l *lab.Lab) {
	t.Helper()
	require.NoError(t, l.StartAll())
	for _, n := range l.Nodes {
		awaitStatus(t, n, "a cluster without services", func(s api.Status) error {
			if len(s.Nodes) < len(l.Nodes) {
				return fmt.Errorf("%d nodes", len(s.Nodes))
			}
			return noWarning(s)
		})
	}
}

func warns(text string) func(api.Status) error {
	return func(s api.Status) error {
		if !strings.Contains(strings.Join(s.Warnings, "\n"), text) {
			return fmt.Errorf("warnings %q", s.Warnings)
		}
		return nil
	}
}

// everOwned reports whether the node's log has it gain buckets of the service.
func everOwned(n *lab.Node, service string) bool {
	return strings.Contains(n.DebugLog(), fmt.Sprintf("step=gain node=%s service=%s ", n.Name, service))
}

// neverOwned demands that only the first node has had buckets of the service.
func neverOwned(t *testing.T, owner, other *lab.Node, service string) {
	t.Helper()
	lab.Eventually(t, moveLimit, owner.Name+" logs its buckets", func() error {
		if !everOwned(owner, service) {
			return errors.New("not yet")
		}
		return nil
	})
	assert.False(t, everOwned(other, service), "%s had buckets of %s", other.Name, service)
}

func hasVIP(t *testing.T, n *lab.Node, vip netip.Addr, want bool) {
	t.Helper()
	lab.Eventually(t, moveLimit, fmt.Sprintf("%s has %s: %v", n.Name, vip, want), func() error {
		c, err := n.Namespace.ListenPacket("udp", netip.AddrPortFrom(vip, 0).String())
		if err == nil {
			_ = c.Close()
		}
		if (err == nil) != want {
			return fmt.Errorf("bind: %w", err)
		}
		return nil
	})
}

// A restarting agent finds the virtual IP first on its interface, and its file does not name the service.
// `listen: eth1`, as `earshot join` writes it, still stands for the node's own address.
func TestARestartedAgentDoesNotListenOnAVirtualIP(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 3})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	n2.Config.Listen = "eth1"
	serveAPI(t, l.Nodes...)
	startWithoutServices(t, l)
	command(t, n1, "service", "add", secondAddr.String(), fmt.Sprint(apiPort), "--name", "api", "--yes")
	awaitStatus(t, n1, "all nodes serve", settledOn("api", "n1", "n2", "n3"))
	require.NoError(t, errors.Join(n2.Stop(), n2.Start(), n2.AwaitReady(formLimit)))
	awaitStatus(t, n2, "all nodes serve again", settledOn("api", "n1", "n2", "n3"))
	if got := ask(t, n2).node(n2.Name).Listen; got != n2.Address() || !n2.Running() {
		t.Errorf("n2 listens on %s, want %s; it runs: %t", got, n2.Address(), n2.Running())
	}
}

// A cluster whose files have no services gets them by command.
func TestServiceCommands(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 3})
	n1, n2, n3 := l.Nodes[0], l.Nodes[1], l.Nodes[2]
	serveAPI(t, n1, n2)
	startWithoutServices(t, l)
	add := []string{"service", "add", secondAddr.String(), fmt.Sprint(apiPort), "--name", "api", "--check", "http://this-node:8443/", "--yes"}
	testenv.Contains(t, command(t, n2, append(add, "--dry-run")...), "api: new", `check: [{http: "http://this-node:8443/"}]`)
	testenv.Contains(t, command(t, n2, "service", "list"), "no services")
	command(t, n2, add...)
	testenv.Contains(t, command(t, n2, add...), "nothing to change")
	awaitStatus(t, n1, "the nodes with a server share the service", settledOn("api", "n1", "n2"))
	awaitStatus(t, n1, "the status names the third", warns("n3: cannot serve api"))
	neverOwned(t, n1, n3, "api")
	plan := oneRequestEach(l, load.HTTP, apiPort)
	plan.Target, plan.Count = netip.AddrPortFrom(secondAddr, apiPort), 200
	allAnswered(t, l, plan)

	before := command(t, n1, "service", "list", "--json")
	for want, args := range map[string][]string{
		"did you mean nodes?":        {"set", "api", "node=n1"},
		"is not KEY=VALUE":           {"set", "api", "hash"},
		"buckets":                    {"set", "api", "buckets=0"},
		`unknown node "n9"`:          {"set", "api", "nodes=n1,n9"},
		"it runs a program":          {"set", "api", "check={exec: /bin/true}"},
		"it has a password":          {"set", "api", "check=http://u:secret@127.0.0.1/"},
		"write this-node":            {"set", "api", "check=tcp://" + n1.Cluster.Addr.String() + ":80"},
		"cannot read":                {"set", "api", "drain=1s\n hash: [x"},
		"cannot be changed":          {"set", "api", "address=192.168.56.99"},
		"did you mean api?":          {"remove", "apj"},
		"has a service api":          {"add", "192.168.56.22", "80", "--name", "api"},
		"both answer":                {"add", secondAddr.String(), fmt.Sprint(apiPort), "--name", "twin", "--check", "none"},
		"a node's own address":       {"add", n2.Port.Addr.String(), "80"},
		"no interface has a network": {"add", "198.51.100.1", "80"},
	} {
		r, err := n1.Run(slices.Concat([]string{"service"}, args, []string{"--yes"})...)
		if err != nil || r.Code == 0 || !strings.Contains(r.Stderr, want) {
			t.Errorf("service %q: exit status %d, %v; want %q in\n%s", args, r.Code, err, want, r.Stderr)
		}
	}
	if after := command(t, n1, "service", "list", "--json"); after != before || !strings.Contains(after, `"check":[{"http":"http://this-node:8443/"}]`) {
		t.Errorf("the services were %s and are %s", before, after)
	}

	var changed struct{ Applied bool }
	if out := command(t, n1, "service", "set", "api", "nodes=n2", "--yes", "--json"); json.Unmarshal([]byte(out), &changed) != nil || !changed.Applied {
		t.Errorf("set --json printed %s", out)
	}
	awaitStatus(t, n1, "n2 alone serves", settledOn("api", "n2"))
	awaitStatus(t, n1, "a node outside the list is no fault", noWarning)
	hasVIP(t, n1, secondAddr, false)
	allAnswered(t, l, plan)
	before = command(t, n1, "service", "export")
	backup := filepath.Join(t.TempDir(), "services.yaml")
	require.NoError(t, os.WriteFile(backup, []byte(before), 0o600))
	var removed struct{ Undo []string }
	if out := command(t, n1, "service", "remove", "api", "--yes", "--json"); json.Unmarshal([]byte(out), &removed) != nil || removed.Undo == nil {
		t.Fatalf("remove --json printed %s", out)
	}
	hasVIP(t, n2, secondAddr, false)

	command(t, n1, append(removed.Undo[1:], "--yes")...)
	testenv.Contains(t, command(t, n1, "apply", backup), "nothing to change")
	testenv.Contains(t, command(t, n1, "service", "remove", "api", "--yes"), "to undo: earshot service add")
	testenv.Contains(t, command(t, n1, "apply", backup, "--yes"), "to undo: earshot service remove api")
	testenv.Contains(t, command(t, n1, "service", "export"), before)
}

// A service from one node's file reaches the others with its check, or keeps them away.
func TestChecksComeWithAnAppliedService(t *testing.T) {
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	n1, n2, n3 := l.Nodes[0], l.Nodes[1], l.Nodes[2]
	serveAPI(t, n1, n2)
	stored, local := web("sourceip", "tcp/8443"), web("sourceip", "tcp/8080")
	stored.Check, local.Check = "tcp://127.0.0.1:8443", map[string]any{"exec": "/bin/true"}
	n1.Config.Services = map[string]lab.Service{"web": web("sourceip", "tcp/80"), "api": stored, "jobs": local}
	require.NoError(t, n1.WriteConfig())
	testenv.NotContains(t, command(t, n1, "apply", "--yes"), "/bin/true")
	awaitStatus(t, n1, "the stored check decides", settledOn("api", "n1", "n2"))
	awaitStatus(t, n1, "only the node with the program serves", settledOn("jobs", "n1"))
	awaitStatus(t, n1, "the status says why", warns("n2: cannot serve jobs: its health check is not stored"))
	neverOwned(t, n1, n3, "api")
	neverOwned(t, n1, n2, "jobs")
}
