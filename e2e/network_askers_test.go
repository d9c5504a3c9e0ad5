package e2e

import (
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/mdlayher/arp"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/coordinator/status/warning"
	"earshot/e2e/lab"
)

// keepAsking has a host broadcast ARP requests for the virtual IP until the test ends, as `arping -b` does.
func (s routedSite) keepAsking(host *lab.Client) {
	s.t.Helper()
	var asker *arp.Client
	err := host.Do(func() error {
		ifi, err := net.InterfaceByName(host.Port.Device)
		if err != nil {
			return err
		}
		asker, err = arp.Dial(ifi)
		return err
	})
	require.NoError(s.t, err)
	var asking sync.WaitGroup
	s.t.Cleanup(asking.Wait)
	asking.Go(func() {
		defer asker.Close()
		for lab.Wait(s.t.Context(), 250*time.Millisecond) == nil {
			_ = asker.Request(s.vip) // the next one follows
		}
	})
}

// Two hosts keep asking while other clients are served. One refuses the cluster MAC, as FreeBSD does. The other
// only watches the address. It has the lower address, so it is probed first, and would be named first.
func TestAHostThatRefusesTheClusterMACIsNamedH7(t *testing.T) {
	t.Parallel()
	s := newRoutedSite(t, lab.Options{Nodes: 2, Clients: 2, Mature: "0s"}, web("sourceip", "tcp/80"))
	watcher, refuser := s.Clients[0], s.Clients[1]
	refuse, _ := refusesMulticastMACs()
	shellBy(t, refuser.Run, refuse)
	s.keepAsking(watcher)
	s.keepAsking(refuser)
	s.clients()
	s.says("", "unresolved", "the host "+refuser.Port.Addr.String()+" keeps asking")
	got, err := s.Nodes[0].API.Status(t.Context())
	require.NoError(t, err)
	tooLoud := slices.ContainsFunc(got.Details, func(w api.Warning) bool {
		return w.Severity == warning.Critical || strings.Contains(w.Text, watcher.Port.Addr.String())
	})
	if tooLoud || got.Cluster.Served == api.ServedSome {
		t.Errorf("%s are served: %+v", got.Cluster.Served, got.Details)
	}
}
