package e2e

import (
	"fmt"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

func TestAFlushOnTheEntryBreaksNoConnectionU11(t *testing.T) {
	t.Parallel()
	for _, at := range []netip.Addr{serviceAddr, sixthAddr} {
		t.Run(at.String(), func(t *testing.T) {
			if at.Is6() {
				onlyInStories(t)
			}
			t.Parallel()
			service := webAt(at)
			service.MACMode = "unicast"
			s := newRoutedSite(t, lab.Options{Nodes: 2, Mature: "0s"}, service)
			entry := s.Node(ask(t, s.Nodes[0]).service("web").Entry)
			target := netip.AddrPortFrom(at, webPort)
			open := s.start(load.Plan{Kind: load.KeepAlive, Target: target, Interval: 5 * time.Millisecond, Timeout: formLimit})
			short := s.start(load.Plan{Kind: load.HTTP, Target: target, Path: "/slow?for=100ms&bytes=100", Timeout: formLimit})
			require.NoError(t, short.Await(2*siteClients, formLimit))
			saved := entry.Path("nftables.conf")
			listing := runIn(t, entry.Namespace, "nft list ruleset")
			require.Contains(t, listing, "backstop")
			listing = strings.ReplaceAll(listing, "queue num 744", "log group 744") // a kernel without nft_queue does not take that back
			require.NoError(t, os.WriteFile(saved, []byte("flush ruleset\n"+listing), 0o600))
			for _, reload := range []string{"nft flush ruleset", "nft flush ruleset", "nft flush ruleset", "nft -f " + saved} {
				runIn(t, entry.Namespace, "%s", reload)
				require.NoError(t, short.AwaitMore(siteClients, formLimit))
			}
			for what, run := range map[string]*load.Run{"open connections": open, "new connections": short} {
				records, err := run.Stop()
				require.NoError(t, err)
				noFailure(t, what, records)
			}

			booted := s.Clients[0].Namespace
			runIn(t, booted, "nft -f %s", saved)
			require.NoError(t, entry.Kill())
			for _, host := range []*lab.Namespace{booted, entry.Namespace} {
				lab.Eventually(t, formLimit, "the table ends with its program", func() error {
					if tables := runIn(t, host, "nft list tables"); assert.Contains(t, tables, "inet earshot") && strings.Contains(tables, "backstop") {
						return fmt.Errorf("%s has %s", host.Name, tables)
					}
					return nil
				})
			}
		})
	}
}
