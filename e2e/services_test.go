package e2e

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/hashmode"
)

// Several services: two ports of one address, and a second address with all ports, each with its
// own hash. Each client is answered once, as the map of the service says.
func TestServicesSideBySide(t *testing.T) {
	t.Parallel()
	second := web("sourceip")
	second.Address, second.Buckets = secondAddr.String()+"/24", 7
	l := newCluster(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{
		"web":  web("sourceip-sourceport", "tcp/80"),
		"more": web("sourceip", "tcp/8080"),
		"wide": second,
	}})
	w := watch(t, l)
	for _, c := range []struct {
		service string
		target  netip.AddrPort
	}{
		{"web", netip.AddrPortFrom(serviceAddr, 80)},
		{"more", netip.AddrPortFrom(serviceAddr, 8080)},
		{"wide", netip.AddrPortFrom(secondAddr, 80)},
		{"wide", netip.AddrPortFrom(secondAddr, 8080)},
	} {
		t.Run(c.service+" "+c.target.String(), func(t *testing.T) {
			service := ask(t, l.Nodes[0]).service(c.service)
			owners := ownersOf(t, l.Nodes[0], c.service)
			p := oneRequestEach(l, load.HTTP, c.target.Port())
			p.Target = c.target
			for _, r := range allAnswered(t, l, p) {
				if want := service.ownerOf(owners, r.Client, c.target.Port()); r.Node != want {
					t.Errorf("%s: answered by %s, not by %s", r.Client, r.Node, want)
				}
			}
		})
	}
	everyNode(t, l, answeredOnce(t, w, load.TCP))
}

// Exactly one node refuses connections to a port without a service, so the client knows at once
// (P22).
func TestAnUnnamedPortIsRefusedOnce(t *testing.T) {
	t.Parallel()
	l := newCluster(t, lab.Options{Nodes: 3, Services: webAndEcho("sourceip-sourceport")})
	w := watch(t, l)
	p := oneRequestEach(l, load.HTTP, 4444)
	records, err := generate(t, l, p).Wait()
	require.NoError(t, err)
	if s := records.Summary(); s.Failures[load.Refused] != clients {
		t.Errorf("not all refused: %v", s)
	}
	everyNode(t, l, answeredOnce(t, w, load.TCP))
}

// Fifty services with ten ports each are ready soon: the goal is 3 s. A busy machine takes longer, but
// not a time for each service.
func TestManyServicesAreReadySoon(t *testing.T) {
	t.Parallel()
	takePlaces(t, heavyLab)
	services, address := map[string]lab.Service{}, serviceAddr
	for i := range 50 {
		s := web("sourceip-sourceport", "tcp/80", "tcp/443", "tcp/8000", "tcp/8001", "tcp/8002", "tcp/8003", "tcp/8004", "tcp/8005", "tcp/8006", "udp/53")
		s.Address, address = address.String()+"/24", address.Next()
		services[fmt.Sprint("web", i)] = s
	}
	l := newEmptyLab(t, lab.Options{Nodes: 3, Services: services})
	began := time.Now()
	require.NoError(t, l.StartAll())
	whole(t, l, 12*time.Second)
	t.Logf("ready after %v", time.Since(began))
}

// Another hash moves all buckets of all services at once. Whether that costs a lease depends on the machine, so the
// part sizes of e2e/bench measures it.
func TestLargeMapsGetAnotherHash(t *testing.T) {
	aloneTest(t)
	changeAllHashes(t, 5, hashmode.MaxBuckets)
}

// The rules of each service change with its hash.
func TestManyServicesGetAnotherHash(t *testing.T) {
	aloneTest(t)
	changeAllHashes(t, 50, 1024, "tcp/80", "tcp/443", "tcp/8000", "tcp/8001", "tcp/8002", "tcp/8003", "tcp/8004", "tcp/8005", "tcp/8006", "udp/53")
}

// changeAllHashes starts a cluster with so many services, and gives all of them another hash.
func changeAllHashes(t *testing.T, count, buckets int, ports ...string) {
	t.Helper()
	// These are long enough for a slow machine.
	const lease, limit = 3 * time.Second, 3 * time.Minute
	services, address := map[string]lab.Service{}, serviceAddr
	for i := range count {
		s := web("sourceip", ports...)
		s.Address, s.Buckets, address = address.String()+"/24", buckets, address.Next()
		services[fmt.Sprint("web", i)] = s
	}
	l := newEmptyLab(t, lab.Options{Nodes: 3, Services: services, Lease: lease})
	require.NoError(t, l.StartAll())
	whole(t, l, limit)

	for name, s := range services {
		s.Hash = "sourceip-sourceport"
		services[name] = s
	}
	l.Nodes[0].Config.Services = services
	require.NoError(t, l.Nodes[0].WriteConfig())
	command(t, l.Nodes[0], "apply", "--yes")
	lab.Eventually(t, limit, "all nodes have another hash", func() error {
		for _, n := range l.Nodes {
			s, err := statusOf(n)
			if err != nil {
				return err
			}
			for name := range services {
				if hash := s.service(name).Hash; hash != "sourceip-sourceport" {
					return fmt.Errorf("%s says %s: %s", n.Name, name, hash)
				}
			}
		}
		return nil
	})
	whole(t, l, limit)
}
