package rules

import (
	"log/slog"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/conn"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

func TestMain(m *testing.M) {
	if file := os.Getenv(envRenewer); file != "" {
		os.Exit(beRenewer(file))
	}
	os.Exit(nfttest.Main(m))
}

// open returns the tables of the node. All kernels that run tests give packets of queues to
// programs.
func open(w *nfttest.Testbed) *Tables {
	w.T.Helper()
	return openWithLease(w, usual)
}

func openWithLease(w *nfttest.Testbed, lease time.Duration) *Tables {
	w.T.Helper()
	var tables *Tables
	w.Node.Do(func() {
		ns, err := conn.CurrentNamespace()
		require.NoError(w.T, err)
		tables, err = New(slog.New(slog.NewTextHandler(w.T.Output(), nil)), ns, lease, true)
		require.NoError(w.T, err)
		w.T.Cleanup(func() { tables.Close(); ns.Close() })
	})
	return tables
}

// write brings a ruleset into the kernel. It reports whether that repaired what this process had
// written.
func write(t testing.TB, tables *Tables, rs spec.Ruleset) bool {
	t.Helper()
	_, err := tables.Read()
	require.NoError(t, err)
	_, repaired, err := tables.Write(rs, nil, nil)
	require.NoError(t, err)
	return repaired
}

// leased writes services, and gives a lease that outlasts the test.
func leased(t testing.TB, tables *Tables, services ...spec.Service) {
	t.Helper()
	write(t, tables, spec.Ruleset{Index: 1, Services: services})
	require.NoError(t, tables.Lease(time.Now().Add(time.Hour)))
}

func ownAll() spec.Service {
	return nfttest.Web(false, hashmode.Range(0, 15), hashmode.Set{}, hashmode.Set{})
}

// other is a second service beside Web: another address, every port.
func other() spec.Service {
	addr := netip.MustParseAddr("192.168.56.30")
	return spec.Service{
		Name: "all-ports", Address: addr, Interface: "eth1", MAC: spec.DefaultMAC(addr),
		Hash: hashmode.Spec{Mode: hashmode.SourceIP, Buckets: 64, Seed: 99}, Own: hashmode.Range(0, 63),
	}
}

func holding(s spec.Service) spec.Service {
	s.TakingOver = hashmode.Range(12, 13)
	return s
}

func stealthy(s spec.Service) spec.Service {
	s.MAC = spec.StealthMAC(s.Address)
	return s
}

func refusing(s spec.Service) spec.Service {
	s.MayRefuse, s.Refuse = true, true
	return s
}

func countingNew(s spec.Service) spec.Service {
	s.CountNew = true
	return s
}
