package e2e

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// Datagrams from new ports fill a node's conntrack table. The kernel evicts them, so clients are served. The status
// says both, and never that the node has no flows.
func TestAConntrackTableFullOfQueries(t *testing.T) {
	aloneTest(t)
	l := newCluster(t, lab.Options{Nodes: 1, Services: webAndEcho("sourceip-sourceport")})
	n, client := l.Nodes[0], l.Clients[0]
	var injector *load.Injector
	require.NoError(t, client.Do(func() (err error) {
		injector, err = load.NewInjector(client.Port.Device)
		return err
	}))
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan struct{})
	defer func() { stop(); <-ended }()
	go func() {
		defer close(ended)
		defer injector.Close()
		frames := make([][]byte, load.InjectMost)
		for sent := 0; ctx.Err() == nil; _ = injector.Send(frames) {
			for i := range frames {
				sent++
				from := netip.AddrPortFrom(netip.AddrFrom4([4]byte{198, 18, byte(sent >> 8), byte(sent)}), uint16(1024+sent>>16))
				p := nfttest.Packet{From: from, To: netip.AddrPortFrom(serviceAddr, 7009), Protocol: nfttest.UDP}
				frames[i] = append(load.CardHeader(false), p.Frames(client.Port.MAC, spec.DefaultMAC(serviceAddr))[0]...)
			}
		}
	}()
	lab.Eventually(t, 3*formLimit, "the status tells of evictions", func() error {
		s, err := n.API.Status(ctx)
		if err != nil {
			return err
		}
		if !slices.ContainsFunc(s.Warnings, func(w string) bool { return strings.Contains(w, "but no client has been dropped yet") }) {
			return fmt.Errorf("%q", s.Warnings)
		}
		if share := s.Services[0].Nodes[0]; share.Flows == 0 && !share.Uncounted {
			return errors.New("the node has 0 flows")
		}
		return nil
	})
	p := newConnections(l)
	p.Count, p.Rate = 200, 200
	records, err := generate(t, l, p).Wait()
	require.NoError(t, err)
	noFailure(t, "new connections", records)
}
