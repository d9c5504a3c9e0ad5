package nft

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// A machine loads at boot what `nft list ruleset` printed under a lease. It is silent for the shared
// address until the agent has a lease, and its other traffic passes. The agent takes the rules over.
func TestBootWithListedRules(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		file := filepath.Join(t.TempDir(), "nftables.conf")
		before := newPlaneFixture(t)
		rs := listedRuleset()
		before.forward(v6, true)
		p := before.plane()
		require.NoError(t, p.Apply(rs))
		leaseLong(t, p)
		require.NoError(t, os.WriteFile(file, []byte("flush ruleset\n"+nfttest.Loadable(before.List(), p.QueueKind())), 0o600))

		f := newPlaneFixture(t)
		f.forward(v6, true)
		if out, err := f.Node.NFT("", "-f", file); err != nil {
			t.Fatalf("nft -f: %v\n%s", err, out)
		}
		f.serveEcho()
		nfttest.Eventually(t, "answer for the node's own address", func() bool { return f.connects(nfttest.NodeAddr(v6)) })
		assert.False(t, f.connects(nfttest.SharedIP(v6)), "the node answers without an agent")
		p = f.plane()
		if left := f.left(p); left != 0 {
			t.Errorf("the agent found a lease of %v in the file", left)
		}
		require.NoError(t, p.Apply(rs))
		assert.False(t, f.connects(nfttest.SharedIP(v6)), "the node answers without a lease")
		leaseLong(t, p)
		nfttest.Eventually(t, "answer under a lease", func() bool { return f.connects(nfttest.SharedIP(v6)) })
		f.assertKernelHas(rs)
	})
}

// listedRuleset has services of both families, in buckets of all states, with everything that adds
// rules. Clients connect to port 80, where the node owns most buckets.
func listedRuleset() spec.Ruleset {
	var services []spec.Service
	for _, v6 := range []bool{false, true} {
		s := stealthy(nfttest.Web(v6, hashmode.Range(0, 15), hashmode.Set{}, hashmode.Set{}))
		s.MayRefuse, s.CountNew = true, true
		services = append(services, s)
		for i, mode := range hashmode.Modes() {
			s := holding(nfttest.Web(v6, hashmode.Range(0, 7), hashmode.Range(8, 9), hashmode.Range(10, 11)))
			s.Name, s.MAC, s.Hash.Mode = fmt.Sprint(mode, v6), services[len(services)-1].MAC, mode
			s.Ports = []spec.Port{{Protocol: spec.TCP, Number: uint16(1000 + i)}}
			if mode == hashmode.SourceNet {
				s.Hash.Prefix = hashmode.DefaultPrefix(v6)
			}
			services = append(services, s)
		}
	}
	return nfttest.WithQueue(14, services...)
}

// connects reports whether the client can connect to port 80 of an address.
func (f *planeFixture) connects(a netip.Addr) (is bool) {
	f.Client.Do(func() {
		c, err := net.DialTimeout("tcp", netip.AddrPortFrom(a, 80).String(), 300*time.Millisecond)
		if is = err == nil; is {
			c.Close()
		}
	})
	return is
}
