package nft

import (
	"net"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/frames"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// exchange makes both hosts exchange test frames, and returns their results.
func (f *planeFixture) exchange(p *Plane, s spec.Service) (node, client spec.TestResult) {
	f.T.Helper()
	peer := frames.NewTester(frames.NewTaps(f.Client.Conn()), nil)
	exchange := func(t *frames.Tester, name, ifname string) spec.TestResult {
		s := s
		s.Interface = ifname
		return t.Exchange(f.T.Context(), spec.TestRequest{Node: name, Nonce: 5, Window: 600 * time.Millisecond, Services: []spec.Service{s}})[0]
	}
	done := make(chan spec.TestResult, 1)
	go func() { done <- exchange(peer, "peer", "c1") }()
	node = exchange(p.Network().frames, "me", "eth1")
	return node, <-done
}

// Test frames arrive although the rules drop or serve the same frames of a client, and none of them
// passes the rules.
func TestExchange(t *testing.T) {
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		for name, s := range map[string]spec.Service{
			"multicast": nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{}),
			"stealth":   stealthy(nfttest.Web(v6, all16(), hashmode.Set{}, hashmode.Set{})),
		} {
			t.Run(name, func(t *testing.T) {
				f := newPlaneFixture(t)
				p := f.plane()
				leased(t, p, 1, s)
				o := f.Observer()
				before, _ := o.Counters()
				node, client := f.exchange(p, s)
				for _, h := range []spec.TestResult{node, client} {
					require.Empty(t, h.Error)
					require.Len(t, h.From, 1)
				}
				got := node.From["peer"]
				if got.Cluster == 0 || got.Broadcast == 0 || (got.Group > 0) != (name == "multicast") {
					t.Errorf("node heard %+v", got)
				}
				if got := client.From["me"]; got.Cluster == 0 || got.Broadcast == 0 {
					t.Errorf("client heard %+v", got)
				}
				// The gateway answers two pings from the virtual IP, as any host would.
				var answers uint64
				if v6 {
					answers++ // its advertisement
				}
				for _, from := range node.Senders {
					if from.MAC != f.ClientMAC.String() || from.Cluster != 2 || from.Other != 0 {
						t.Errorf("test frames are taken for a client's: %+v", node.Senders)
					}
					answers += uint64(from.Cluster)
				}
				if after, _ := o.Counters(); after != before+answers {
					t.Errorf("%d test frames passed", after-before-answers)
				}
				if node.Gateway == nil || node.Gateway.MAC != f.ClientMAC.String() {
					t.Errorf("gateway is %+v, want %s", node.Gateway, f.ClientMAC)
				}
			})
		}
	})
}

// If the network drops frames to the cluster MAC, only broadcasts are counted.
func TestExchangeWithoutClusterMAC(t *testing.T) {
	nfttest.NeedLinux(t, 5, 16, "the egress hook, with which the test drops frames")
	f := newPlaneFixture(t)
	s := nfttest.Web(false, all16(), hashmode.Set{}, hashmode.Set{})
	p := f.plane()
	leased(t, p, 1, s)
	f.swallow(s.MAC)
	node, _ := f.exchange(p, s)
	if got := node.From["peer"]; got.Cluster != 0 || got.Group != 0 || got.Broadcast == 0 {
		t.Errorf("heard %+v", got)
	}
}

// swallow drops the frames that the client sends to a MAC.
func (f *planeFixture) swallow(mac net.HardwareAddr) {
	f.Client.Do(func() {
		c, err := nftables.New()
		require.NoError(f.T, err)
		table := c.AddTable(&nftables.Table{Name: "swallow", Family: nftables.TableFamilyNetdev})
		egress := nftables.ChainHookRef(1)
		ch := c.AddChain(&nftables.Chain{Name: "out", Table: table, Type: nftables.ChainTypeFilter, Hooknum: egress, Priority: nftables.ChainPriorityFilter, Device: "c1"})
		c.AddRule(&nftables.Rule{Table: table, Chain: ch, Exprs: []expr.Any{nfttest.Load(expr.PayloadBaseLLHeader, 0, 6), nfttest.Equal(mac...), &expr.Verdict{Kind: expr.VerdictDrop}}})
		require.NoError(f.T, c.Flush())
	})
}

// An exchange shows to which MACs a client sends: to the cluster MAC, or wrongly to that of a node.
func TestExchangeFindsSenders(t *testing.T) {
	f := newPlaneFixture(t)
	s := nfttest.Web(false, all16(), hashmode.Set{}, hashmode.Set{})
	p := f.plane()
	leased(t, p, 1, s)
	stop, stopped := make(chan struct{}), make(chan struct{})
	send := f.Sender()
	go func() {
		defer close(stopped)
		tick := time.NewTicker(20 * time.Millisecond)
		defer tick.Stop()
		for {
			select {
			case <-stop:
				return
			case <-tick.C:
				send(nfttest.UDPTo(nfttest.ClientOf(false, s.Hash, 3, 0), 80))
				f.sendTo(f.NodeMAC, nfttest.UDPTo(nfttest.ClientOf(false, s.Hash, 4, 0), 80))
			}
		}
	}()
	node, _ := f.exchange(p, s)
	close(stop)
	<-stopped
	for _, sender := range node.Senders {
		if sender.MAC == f.ClientMAC.String() {
			if sender.Cluster == 0 || sender.Other == 0 || sender.To != f.NodeMAC.String() {
				t.Errorf("%+v", sender)
			}
			return
		}
	}
	t.Errorf("the client is not among %+v", node.Senders)
}
