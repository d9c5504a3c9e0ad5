package e2e

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
)

func TestCheckPassesWithManyServices(t *testing.T) {
	aloneTest(t)
	services := map[string]lab.Service{}
	for i := range 100 {
		services[fmt.Sprint("web", i)] = lab.Service{Address: fmt.Sprintf("192.168.56.%d/24", 120+i), Interface: "eth1", Ports: []string{"tcp/80"}}
	}
	l := newCluster(t, lab.Options{Nodes: 3, Lease: time.Second, Services: services})
	n1, lost := l.Nodes[0], leasesLostBy(l)
	assert.Contains(t, command(t, n1, "check", "--config", n1.ConfigFile()), "left out 90 virtual IPs")
	command(t, n1, "service", "add", serviceAddr.String(), "80", "name=more", "--yes")
	assert.Equal(t, lost, leasesLostBy(l), "leases lost")
}

func TestNothingOfARemovedServiceStays(t *testing.T) {
	longTest(t)
	l := newLab(t, lab.Options{Nodes: 2, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	n1 := l.Nodes[0]
	n1.Config.HTTP = "127.0.0.1:7441"
	startAgents(t, l)
	descriptors := func() int {
		all, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", n1.Agent().Pid()))
		require.NoError(t, err)
		return len(all)
	}
	before := descriptors()
	for i := range 12 {
		name, active := fmt.Sprint("gone", i), []string{"one", "all"}[i%2]
		file := n1.Path("services.yaml")
		text := fmt.Sprintf("services: {%s: {address: 192.168.56.%d/24, ports: [80], active: %s, check: {socket: tcp/80}}}", name, 120+i, active)
		require.NoError(t, os.WriteFile(file, []byte(text), 0o600))
		command(t, n1, "apply", file, "--yes")
		command(t, n1, "in", "--wait")
		require.Eventually(t, func() bool { return strings.Contains(scrape(t.Context(), n1), name) }, formLimit, 100*time.Millisecond, "metrics of %s", name)
		command(t, n1, "service", "remove", name, "--yes")
	}
	lab.Eventually(t, formLimit, "nothing stays", func() error {
		stacks, err := n1.API.Stacks(t.Context())
		switch {
		case err != nil:
			return err
		case strings.Contains(stacks, "runCut"):
			return fmt.Errorf("%d goroutines of roles", strings.Count(stacks, "runCut"))
		case strings.Contains(scrape(t.Context(), n1), `service=\"gone`):
			return fmt.Errorf("metrics: %s", scrape(t.Context(), n1))
		case descriptors() > before+5: // connections between the agents come and go
			return fmt.Errorf("%d descriptors, and %d before", descriptors(), before)
		}
		return nil
	})
}
