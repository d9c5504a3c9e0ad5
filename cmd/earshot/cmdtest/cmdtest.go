// Package cmdtest has what the tests of several packages of the program share.
package cmdtest

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
)

// Updating: golden files are written, not read.
var Updating = flag.Bool("update", false, "write the golden files")

// Golden compares a text with the file of that name below testdata.
func Golden(t *testing.T, name, got string) {
	t.Helper()
	file := filepath.Join("testdata", name)
	if *Updating {
		require.NoError(t, os.WriteFile(file, []byte(got), 0o644))
		return
	}
	want, err := os.ReadFile(file)
	require.NoError(t, err)
	if got != string(want) {
		t.Errorf("%s differs (go test with -update writes it):\n--- got\n%s--- want\n%s", file, got, want)
	}
}

// ClearEnv hides Earshot's environment variables of the machine that runs the test.
func ClearEnv(t *testing.T) {
	t.Helper()
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "EARSHOT_") {
			t.Setenv(name, "") // empty counts as unset
		}
	}
}

// SmallConfig is a config with nothing but what is needed.
const SmallConfig = `node: n1
listen: 192.168.56.11
peers: [192.168.56.11, 192.168.56.12]
services:
  web: {address: 192.168.56.20/24, interface: eth1}
`

// WriteConfig writes a config to a new file and returns its name.
func WriteConfig(t *testing.T, text string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "earshot.yaml")
	require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
	return file
}

// ThreeNodes is the status of a healthy cluster with three nodes and two services.
func ThreeNodes() api.Status {
	s := api.Status{Cluster: api.ClusterStatus{Leader: "n1", Epoch: 12, Quorum: true, Node: "n2", LeaseMS: 300, Served: api.ServedAll}}
	web := api.ServiceStatus{
		Name: "web", Address: "192.168.56.20", MAC: "01:00:5e:28:38:14", Hash: "sourceip",
		Buckets: 1024, Seed: 305419896, Ports: []string{"tcp/443", "tcp/80"}, Verdict: api.Verdict{Served: api.ServedAll},
	}
	dns := api.ServiceStatus{
		Name: "dns", Address: "192.168.56.21", MAC: "01:00:5e:28:38:15", Hash: "sourceip-sourceport",
		Buckets: 64, Seed: 7, Ports: []string{"udp/53"}, Verdict: api.Verdict{Served: api.ServedAll},
	}
	for i, part := range []struct{ web, dns string }{{"0-340", "0-21"}, {"341-681", "22-42"}, {"682-1023", "43-63"}} {
		name := fmt.Sprintf("n%d", i+1)
		s.Nodes = append(s.Nodes, api.NodeStatus{
			Name: name, Listen: fmt.Sprintf("192.168.56.1%d:7440", i+1), State: api.StateIn,
			Alive: true, Weight: 1, LeaseMS: 240 - int64(i), Voter: true,
		})
		web.Nodes = append(web.Nodes, api.ShareStatus{Name: name, Own: part.web, Flows: 17 * i})
		dns.Nodes = append(dns.Nodes, api.ShareStatus{Name: name, Own: part.dns, Flows: 1})
	}
	s.Services = []api.ServiceStatus{dns, web}
	return s
}
