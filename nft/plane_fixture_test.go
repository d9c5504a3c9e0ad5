package nft

import (
	"encoding/binary"
	"log/slog"
	"net/netip"
	"os"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/queue"
	"earshot/nft/rules"
	"earshot/nft/spec"
)

func TestMain(m *testing.M) {
	if os.Getenv(envProbe) != "" {
		os.Exit(printFailures())
	}
	os.Exit(nfttest.Main(m))
}

// planeFixture is a node with a data plane, and a client.
type planeFixture struct{ *nfttest.Testbed }

func newPlaneFixture(t testing.TB) *planeFixture {
	t.Helper()
	return &planeFixture{Testbed: nfttest.NewTestbed(t)}
}

// plane opens the node's data plane.
func (f *planeFixture) plane() *Plane {
	f.T.Helper()
	return f.planeWithLease(300 * time.Millisecond)
}

func (f *planeFixture) planeWithLease(lease time.Duration) *Plane {
	f.T.Helper()
	var p *Plane
	f.Node.Do(func() {
		var err error
		p, err = Open(slog.New(slog.NewTextHandler(f.T.Output(), nil)), lease, 0)
		require.NoError(f.T, err)
	})
	p.queue = queue.New(p.ns, p.tables, p.flows, time.Minute) // more than a test takes on a busy machine
	f.T.Cleanup(func() { require.NoError(f.T, p.Close()) })
	return p
}

// holding gives a service buckets 12 and 13 to take over.
func holding(s spec.Service) spec.Service {
	s.TakingOver = hashmode.Range(12, 13)
	return s
}

// stealthy gives a service a stealth MAC.
func stealthy(s spec.Service) spec.Service {
	s.MAC = spec.StealthMAC(s.Address)
	return s
}

// benchPlane is a data plane with a service of 1,024 buckets.
func benchPlane(b *testing.B) *Plane {
	p := newPlaneFixture(b).plane()
	require.NoError(b, p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{big(0, 511)}}))
	return p
}

func big(first, last hashmode.Bucket) spec.Service {
	s := nfttest.Web(false, hashmode.Range(first, last), hashmode.Set{}, hashmode.Set{})
	s.Hash.Buckets = 1024
	return s
}

// leased applies services and gives a long lease.
func leased(t *testing.T, p *Plane, index uint64, services ...spec.Service) {
	t.Helper()
	require.NoError(t, p.Apply(spec.Ruleset{Index: index, Services: services}))
	leaseLong(t, p)
}

// leaseLong gives a lease that outlasts the test. A transaction writes so long a lease. The set that
// packets renew gets one, too, because the rules have a short cut for it.
func leaseLong(t testing.TB, p *Plane) {
	t.Helper()
	require.NoError(t, p.Lease(time.Now().Add(time.Hour)))
	if !nfttest.HasPacketRenewal(t) {
		return // no renewal would shorten the lease in that set
	}
	c := p.ns.NFTables()
	defer c.Close()
	require.NoError(t, c.Transact(func(c *nftables.Conn) error {
		var all []nftables.SetElement
		for _, protocol := range []uint16{unix.ETH_P_IP, unix.ETH_P_IPV6} {
			all = append(all, nftables.SetElement{Key: binary.BigEndian.AppendUint16(nil, protocol), Timeout: time.Hour})
		}
		for _, f := range []nftables.TableFamily{nftables.TableFamilyNetdev, nftables.TableFamilyINet} {
			s := &nftables.Set{Table: &nftables.Table{Name: rules.TableName, Family: f}, Name: "lease", HasTimeout: true}
			if err := c.SetAddElements(s, all); err != nil {
				return err
			}
		}
		return nil
	}))
}

// leasedQueue applies services whose rules queue packets, and gives a long lease.
func leasedQueue(t testing.TB, p *Plane, services ...spec.Service) {
	t.Helper()
	require.NoError(t, p.Apply(nfttest.WithQueue(1, services...)))
	leaseLong(t, p)
}

// endLease replaces the lease by a short one, and waits for its end.
func endLease(t *testing.T, p *Plane) {
	t.Helper()
	var until time.Time
	nfttest.Eventually(t, "a short lease", func() bool { // a busy machine may be too late
		until = time.Now().Add(60 * time.Millisecond)
		return p.Lease(until) == nil
	})
	nfttest.Eventually(t, "end of the lease", func() bool {
		left, err := p.LeaseLeft() // 0 already in the last jiffy
		require.NoError(t, err)
		return left == 0 && time.Now().After(until)
	})
}

// ipVersion is the folder of an address's settings below /proc/sys/net.
func ipVersion(a netip.Addr) string {
	if a.Is6() {
		return "ipv6"
	}
	return "ipv4"
}
