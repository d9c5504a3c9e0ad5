package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// Before Linux 5.16, and while lo is down, each renewal of the lease is a transaction. It restarts every listing,
// so nft never ends beside a large firewall. The agent and the check give up, and say so.
func TestAFirewallThatCannotBeListedIsReported(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "nft")
	l := newLab(t, lab.Options{Nodes: 1, Lease: 300 * time.Millisecond, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	n := l.Nodes[0]
	var rules strings.Builder
	rules.WriteString("add table inet large\nadd chain inet large unused\n")
	for port := range 30_000 {
		fmt.Fprintf(&rules, "add rule inet large unused tcp dport %d counter\n", port)
	}
	file := filepath.Join(filepath.Dir(n.ConfigFile()), "large.nft")
	require.NoError(t, os.WriteFile(file, []byte(rules.String()), 0o600))
	shell(t, n, "ip link set lo down")
	startAgents(t, l)
	shell(t, n, "nft -f "+file)

	const reason = "the ruleset changes faster than"
	c, _ := runCheck(t, n)
	if !c.says("warn", reason) {
		t.Errorf("check does not say that the firewall is unknown: %+v", c.Findings)
	}
	lab.Eventually(t, moveLimit, "the agent gives up", func() error {
		if !strings.Contains(n.Log(), reason) {
			return errors.New("its log does not say so")
		}
		return nil
	})

	shell(t, n, "nft delete table inet large")
	c, _ = runCheck(t, n)
	if c.says("warn", reason) {
		t.Errorf("check warns without a firewall: %+v", c.Findings)
	}
}
