package e2e

import (
	"encoding/json"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// A pipeline reads only exit statuses and JSON.

// fails runs a command that must exit with 1, and returns what it prints.
func (m *machine) fails(line string) string {
	m.t.Helper()
	said, code := m.try(line)
	require.Equal(m.t, 1, code, "%s\n%s", line, said)
	return said
}

// applicationPair has the service web, whose application is dead while /run/dead exists. Only / is a page.
func applicationPair(t *testing.T) (l *lab.Lab, n1, n2 *machine) {
	t.Helper()
	testenv.Tool(t, "nginx")
	l, n1, n2 = newMachines(t)
	for _, m := range []*machine{n1, n2} {
		m.sh(nginxPrepare + "; rm -f /etc/nginx/sites-enabled/*")
		m.add("/etc/nginx/sites-enabled/test", "server { listen 80; if (-f /run/dead) { return 502; } location = / { return 200 nginx; } location / { return 404; } }\n")
		m.serve(nginxUnit, 80)
	}
	n2.join(n1.sh("earshot init " + serviceAddr.String() + " 80"))
	awaitShares(t, "joined", n1, n2)
	return l, n1, n2
}

func TestEachWayToChangeAServiceHasTheGuards(t *testing.T) {
	t.Parallel()
	l, n1, n2 := applicationPair(t)
	gateway, second := l.Clients[0].Port.Addr, serviceAddr.Next()
	before := n1.sh("earshot service export | tee /run/good.yaml")
	apply := func(edit string) string { return "sed '" + edit + "' /run/good.yaml | earshot apply - " }
	further := func(keys string) string { return apply("$a\\  api: {" + keys + "}") }
	const wrongPath = `s,127.0.0.1/,127.0.0.1/typo,`
	for command, want := range map[string]string{
		further(fmt.Sprintf("address: %s/24", gateway)) + "--force": "has " + gateway.String() + " already",
		fmt.Sprintf("earshot service add %s 80 name=api", gateway):  "has " + gateway.String() + " already",
		apply(wrongPath): "no node would serve web",
		"earshot service set web check+=http://127.0.0.1/typo":                                    "no node would serve web",
		fmt.Sprintf("earshot service add %s 80 name=api check=http://127.0.0.1/typo", second):     "no node would serve api",
		further(fmt.Sprintf("address: %s/24, ports: [80], check: http://127.0.0.1/typo", second)): "no node would serve api",
	} {
		testenv.Contains(t, n1.fails(command+" --yes"), want)
	}
	n1.fails(apply(wrongPath) + "--dry-run")
	require.Equal(t, before, n1.sh("earshot service export"))

	result := func(command string) (r struct {
		Changed, Applied bool
		Refused          string
		Services         []struct {
			Nodes []struct{ Node, Serves string }
		}
	}) {
		said, _ := n1.try(command + " --json 2>/dev/null")
		require.NoError(t, json.Unmarshal([]byte(said), &r), said)
		return r
	}
	assert.False(t, result(apply("")+"--yes").Changed, "an unchanged file")
	assert.NotEmpty(t, result(apply(wrongPath)+"--yes").Refused)
	uninstalled := further(fmt.Sprintf("address: %s/24, ports: [8080], check: http://127.0.0.1:8080/", second))
	dry := result(uninstalled + "--dry-run")
	assert.True(t, dry.Changed && !dry.Applied && len(dry.Services[0].Nodes) == 2, "%+v", dry)
	assert.True(t, result(uninstalled+"--yes").Applied, "a service whose server is not installed")
	assert.False(t, result(uninstalled+"--yes").Changed, "the same again")
	n1.sh("earshot service set api drain=1m --yes")

	n2.sh("earshot service set web check+=http://127.0.0.1/typo --yes --force")
	n2.sh("earshot service set web check-=http://127.0.0.1/typo --yes && earshot service remove api --yes")
	assert.Equal(t, before, n2.sh("earshot service export"))
}

func TestTheGatesStopARollingPatch(t *testing.T) {
	t.Parallel()
	l, n1, n2 := applicationPair(t)
	testenv.Contains(t, n1.fails("earshot out --min-nodes 2"), "service web would have 1 of 2 (n2)")
	n1.sh("touch /run/dead") // its check has not seen that yet
	n2.fails("earshot out --min-nodes 1")
	n1.sh("rm /run/dead && earshot in --wait")
	n2.sh("earshot out --wait --min-nodes 1")
	n2.sh("touch /run/dead")
	testenv.Contains(t, n1.fails("earshot in n2 --wait --timeout 4s"), "502")
	allServed(t, "by n1", visitorsOf(l), getsPage(80, "nginx"))
	n1.fails("earshot out --min-nodes 1")
	n2.sh("rm /run/dead")
	n2.sh("systemctl disable; (sleep 1; systemctl start) & earshot in --wait --timeout 30s && wait")
	n1.sh("earshot out --min-nodes 1")
	allServed(t, "by n2", visitorsOf(l), getsPage(80, "nginx"))
}

func TestTwoNodesCannotPassTheFloorAtOnce(t *testing.T) {
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	for range 5 {
		codes := make([]int, len(l.Nodes))
		var running sync.WaitGroup
		for i, n := range l.Nodes {
			running.Go(func() {
				r, err := n.Run("out", "--min-nodes", "2")
				assert.NoError(t, err)
				codes[i] = r.Code
			})
		}
		running.Wait()
		require.ElementsMatch(t, []int{0, 1, 1}, codes)
		for _, n := range l.Nodes {
			command(t, n, "in")
		}
	}
}

func TestANodesOwnCheckCountsBesideTheStoredOnes(t *testing.T) {
	t.Parallel()
	_, n1, n2 := applicationPair(t)
	said, _ := n2.try("earshot service set web check+='{exec: test ! -e /run/sick}' --yes")
	_, entry, found := strings.Cut(said, "\nservices:")
	require.True(t, found, said)
	n2.add(configFile, "services:"+entry)
	n2.sh("earshot validate " + configFile + " && earshot reload && earshot in --wait")
	n2.awaitWords("healthy: 2 nodes")
	for _, flag := range []string{"/run/sick", "/run/dead"} {
		n2.sh("touch " + flag)
		began := time.Now()
		awaitShares(t, flag, n1)
		t.Logf("%s has counted after %v", flag, time.Since(began))
		n2.sh("rm " + flag + " && earshot in --wait")
	}
	n2.restartAgent()
	n2.sh("earshot in --wait")
	n2.sh("earshot service export | earshot apply - --yes && earshot check")
	n2.sh("sed -i 's/^  web:/  wbe:/' " + configFile + " && earshot reload")
	n2.awaitWords("wbe")
}
