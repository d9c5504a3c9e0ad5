//go:build kernels

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/nft/nfttest"
)

// People save their firewall with `nft list ruleset`, at any moment. This kernel and its nft accept
// each of 200 listings of nodes that serve clients, renew leases and move buckets.
func TestListingsOfRunningNodesLoad(t *testing.T) {
	const listings = 200
	l := guestLab(t, 2, map[string]lab.Service{"web": guestService(serviceAddr)})
	for _, n := range l.Nodes {
		// Before 5.16 each renewal is a transaction, after which nft starts its listing anew. An
		// emulated CPU would hardly ever finish one between two renewals of the default lease.
		if !nfttest.HasPacketRenewal(t) {
			n.Config.Lease = lab.Duration(3 * time.Second)
		}
		runIn(t, n.Namespace, "nft add table inet filter; add chain inet filter input { type filter hook input priority 0; }")
	}
	startAndShare(t, l)
	// A machine that boots has the interface, and no rules yet.
	booting, err := lab.NewNamespace("booting")
	require.NoError(t, err)
	defer booting.Close()
	runIn(t, booting, "ip link add eth1 type veth peer name switch")

	news := generate(t, l, lightLoad(l, load.HTTP, serviceAddr))
	awaitFlows(t, news)
	refused := 0
	var listing string
	for i := range listings {
		switch i {
		case listings / 3:
			command(t, l.Nodes[0], "out", "n2")
		case listings * 2 / 3:
			command(t, l.Nodes[0], "in", "n2")
		}
		n := l.Nodes[i%len(l.Nodes)]
		listing = runIn(t, n.Namespace, "nft list ruleset")
		if !strings.Contains(listing, "table inet earshot") || !strings.Contains(listing, "table inet filter") {
			t.Fatalf("listing %d lacks tables:\n%s", i, listing)
		}
		if why := loadRules(t, booting, listing, "--check"); why != "" {
			refused++
			assert.Greater(t, refused, 3, "listing %d, of %s, is refused:\n%s", i, n.Name, why)
		}
	}
	t.Logf("%d of %d listings were refused", refused, listings)
	noFailure(t, "new connections", finish(t, "new connections", news))

	assert.Empty(t, loadRules(t, booting, listing), "the last listing does not load")
	if own := runIn(t, l.Nodes[0].Namespace, "nft list table inet filter"); !strings.Contains(own, "chain input") {
		t.Errorf("the user's own table is listed as:\n%s", own)
	}
	if text := runIn(t, l.Nodes[0].Namespace, "nft -j list ruleset"); !json.Valid([]byte(text)) {
		t.Errorf("nft -j prints no JSON:\n%s", text)
	}
}

// loadRules gives nft a file with rules. It returns why nft refused them, or "".
func loadRules(t *testing.T, n *lab.Namespace, rules string, flags ...string) string {
	t.Helper()
	file := filepath.Join(os.TempDir(), "nftables.conf")
	require.NoError(t, os.WriteFile(file, []byte(rules), 0o600))
	defer os.Remove(file)
	r, err := n.Run(t.Context(), lab.Command{Path: "nft", Args: append(flags, "-f", file)})
	require.NoError(t, err)
	if r.Code == 0 {
		return ""
	}
	return fmt.Sprintf("exit status %d: %.2000s", r.Code, r.Stderr)
}
