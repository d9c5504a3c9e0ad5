package nft

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"

	"earshot/hashmode"
	"earshot/internal/devtools/testenv"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// A restarted agent keeps the rules that it finds, and the lease goes on.
func TestAdoption(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	leased(t, f.plane(), 7, ownAll(), other())
	before := f.handles()
	second := f.plane()
	if index, ok, err := second.MapIndex(); index != 7 || !ok || err != nil {
		t.Fatalf("held %d, %v, %v", index, ok, err)
	}
	moved := nfttest.Web(false, hashmode.Range(0, 3), hashmode.Range(4, 7), hashmode.Range(8, 15))
	require.NoError(t, second.Apply(spec.Ruleset{Index: 8, Services: []spec.Service{other(), moved}}))
	if after := f.handles(); after != before {
		t.Fatalf("rules were rewritten:\n%s\nwere\n%s", after, before)
	}
	require.NotZero(t, f.left(second), "the lease was lost")
	f.assertKernelHas(spec.Ruleset{Index: 8, Services: []spec.Service{other(), moved}})
}

// other is a second service: another address, with all ports.
func other() spec.Service {
	addr := netip.MustParseAddr("192.168.56.30")
	return spec.Service{
		Name: "all-ports", Address: addr, Interface: "eth1", MAC: spec.DefaultMAC(addr),
		Hash: hashmode.Spec{Mode: hashmode.SourceIP, Buckets: 64, Seed: 99}, Own: hashmode.Range(0, 63),
	}
}

// A map that moves buckets of one service leaves the others as they are.
func TestBucketsOfOneServiceMove(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	a, b := ownAll(), other()
	leased(t, p, 1, a, b)
	for i := range uint64(4) {
		moved := &a
		if i%2 == 1 {
			moved = &b
		}
		last := hashmode.Bucket(10 - i)
		moved.Own, moved.Draining = hashmode.Range(0, last), hashmode.Range(last+1, 12)
		rs := spec.Ruleset{Index: 2 + i, Services: []spec.Service{a, b}}
		require.NoError(t, p.Apply(rs))
		f.assertKernelHas(rs)
	}
}

// Whatever maps follow each other, small and large, the kernel has the last one. Other programs remove
// the rules meanwhile.
func TestAnyMapsInARow(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	told := make(chan struct{}, 1)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		ended <- p.Watch(ctx, func() {
			select {
			case told <- struct{}{}:
			default:
			}
		})
	}()
	<-told // it watches
	large := other()
	large.Name, large.Address = "large", netip.MustParseAddr("192.168.56.31")
	large.MAC, large.Hash.Buckets, large.MayRefuse, large.CountNew = spec.DefaultMAC(large.Address), 8192, true, true
	all := []spec.Service{ownAll(), other(), large}
	leasedQueue(t, p, all...)
	for step := range uint64(6) {
		for i := range all {
			s, n := &all[i], all[i].Hash.Buckets
			if rand.IntN(2) == 0 {
				continue
			}
			ends := []int{rand.IntN(n + 1), rand.IntN(n + 1), rand.IntN(n + 1)}
			slices.Sort(ends)
			part := func(first, end int) (part hashmode.Set) {
				if first < end {
					part = hashmode.Range(hashmode.Bucket(first), hashmode.Bucket(end-1))
				}
				return part
			}
			s.Own, s.TakenOver, s.TakingOver, s.Draining = part(0, ends[0]), part(ends[0], ends[1]), part(ends[1], ends[2]), part(ends[2], n)
			s.Refuse = s.MayRefuse && rand.IntN(2) == 0
		}
		rs := nfttest.WithQueue(2+step, all...)
		if step%3 == 2 {
			removed := make(chan struct{})
			go func() {
				defer close(removed)
				f.flushRuleset()
			}()
			_ = p.Apply(rs) // it may meet this
			<-removed
			nfttest.Eventually(t, "lost rules are back", func() bool {
				select {
				case <-told: // or they would be gone for good
					_ = p.Apply(rs)
				default:
				}
				return f.handles() != ""
			})
		}
		require.NoError(t, p.Apply(rs))
		require.NoError(t, p.Barrier())
		f.assertKernelHas(rs)
	}
	cancel()
	require.NoError(t, <-ended)
}

// The kernel never gets an older map (rule P11), even if it has lost its tables.
func TestOlderMapIsRefusedP11(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	leased(t, f.plane(), 7, ownAll())
	p := f.plane()
	none := nfttest.Web(false, hashmode.Set{}, hashmode.Set{}, hashmode.Set{})
	require.ErrorIs(t, p.Apply(spec.Ruleset{Index: 6, Services: []spec.Service{none}}), spec.ErrOlder)
	f.assertKernelHas(spec.Ruleset{Index: 7, Services: []spec.Service{ownAll()}})
	require.NoError(t, p.Apply(spec.Ruleset{Index: 1 << 40, Services: []spec.Service{none}}))
	f.flushRuleset()
	p.Resync()
	if err := p.Apply(spec.Ruleset{Index: 8, Services: []spec.Service{none}}); !errors.Is(err, spec.ErrOlder) {
		t.Fatalf("error after the tables were lost: %v", err)
	}
	require.NoError(t, p.Apply(spec.Ruleset{Index: 1 << 40, Services: []spec.Service{none}}))
	if index, _, err := p.MapIndex(); index != 1<<40 || err != nil {
		t.Fatalf("held %d, %v", index, err)
	}
}

func (f *planeFixture) flushRuleset() {
	f.T.Helper()
	f.change(func(c *nftables.Conn) { c.FlushRuleset() })
}

// damage is what other programs may do to our tables.
func damage() map[string]func(t testing.TB, c *nftables.Conn) {
	accept := []expr.Any{&expr.Verdict{Kind: expr.VerdictAccept}}
	return map[string]func(testing.TB, *nftables.Conn){
		"flush ruleset": func(t testing.TB, c *nftables.Conn) { c.FlushRuleset() },
		"delete table":  func(t testing.TB, c *nftables.Conn) { c.DelTable(inet()) },
		"flush chain": func(t testing.TB, c *nftables.Conn) {
			c.FlushChain(&nftables.Chain{Table: inet(), Name: "drain"})
		},
		"replaced rule": func(t testing.TB, c *nftables.Conn) {
			ch := &nftables.Chain{Table: inet(), Name: "inherit"}
			rules, err := c.GetRules(ch.Table, ch)
			require.NoError(t, err)
			require.NoError(t, c.DelRule(rules[len(rules)-1]))
			c.AddRule(&nftables.Rule{Table: ch.Table, Chain: ch, Exprs: accept})
		},
		"other rule": func(t testing.TB, c *nftables.Conn) {
			c.InsertRule(&nftables.Rule{Table: inet(), Chain: &nftables.Chain{Name: "prerouting"}, Exprs: accept})
		},
		"other chain and set": func(t testing.TB, c *nftables.Conn) {
			c.AddChain(&nftables.Chain{Table: ourTable(nftables.TableFamilyNetdev), Name: "foreign"})
			require.NoError(t, c.AddSet(&nftables.Set{ID: 9, Table: inet(), Name: "foreign", KeyType: nftables.TypeMark}, nil))
		},
		"bucket added": func(t testing.TB, c *nftables.Conn) {
			require.NoError(t, c.SetAddElements(&nftables.Set{Table: inet(), Name: "web_own"}, []nftables.SetElement{{Key: binary.NativeEndian.AppendUint16(nil, 9)}}))
		},
		"other ICMP errors": func(t testing.TB, c *nftables.Conn) {
			c.FlushSet(&nftables.Set{Table: inet(), Name: "icmp_error"})
		},
	}
}

// Watch reports each damage to our tables, and Apply repairs it. Tables of others stay as they are.
func TestRepair(t *testing.T) {
	t.Parallel()
	for name, harm := range damage() {
		t.Run(name, func(t *testing.T) {
			f := newPlaneFixture(t)
			p := f.plane()
			foreign := &nftables.Table{Name: "theirs", Family: nftables.TableFamilyINet}
			rs := spec.Ruleset{Index: 3, Services: []spec.Service{nfttest.Web(false, hashmode.Range(0, 7), hashmode.Set{}, hashmode.Set{}), other()}}
			leased(t, p, rs.Index, rs.Services...)
			want := f.rules()
			changes := f.watch(p)
			require.NoError(t, p.Apply(rs))
			require.NoError(t, p.Lease(time.Now().Add(time.Hour)))
			f.Node.Do(func() {
				c, err := nftables.New()
				require.NoError(t, err)
				harm(t, c)
				require.NoError(t, c.Flush())
				c.AddTable(foreign)
				require.NoError(t, c.Flush())
			})
			f.next(changes)
			require.NoError(t, p.Apply(rs))
			require.NoError(t, p.Lease(time.Now().Add(time.Hour)))
			f.assertKernelHas(rs)
			if got := f.rules(); got != want {
				t.Errorf("rules\n%s\nwere\n%s", got, want)
			}
			f.Node.Do(func() {
				c, err := nftables.New()
				require.NoError(t, err)
				_, err = c.ListTableOfFamily("theirs", nftables.TableFamilyINet)
				assert.NoError(t, err, "the foreign table")
			})
		})
	}
}

// A service that is removed leaves nothing behind. Neither does Flush.
func TestRemoval(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	empty := f.traces()
	p := f.plane()
	leased(t, p, 1, ownAll(), other())
	if got := f.traces(); !strings.Contains(got, "192.168.56.30") || !strings.Contains(got, "01005e28381e") {
		t.Fatalf("address or MAC missing: %s", got)
	}
	require.NoError(t, p.Apply(spec.Ruleset{Index: 2, Services: []spec.Service{ownAll()}}))
	if got := f.traces(); strings.Contains(got, "192.168.56.30") || strings.Contains(got, "01005e28381e") || strings.Contains(f.List(), "all-ports") {
		t.Fatalf("the removed service is still there: %s\n%s", got, f.List())
	}
	f.assertKernelHas(spec.Ruleset{Index: 2, Services: []spec.Service{ownAll()}})
	f.Node.Do(func() {
		removed, err := Flush(slog.New(slog.DiscardHandler))
		require.NoError(t, err)
		want := "[address 192.168.56.20 on eth1 MAC 01:00:5e:28:38:14 on eth1 arp_announce 2 of eth1, which is 0 again table netdev earshot table inet earshot table arp earshot]"
		assert.Equal(t, want, fmt.Sprint(removed), "removed")
		again, err := Flush(slog.New(slog.DiscardHandler))
		require.NoError(t, err)
		if len(again) != 0 {
			t.Errorf("the second Flush removed %v", again)
		}
	})
	if got := f.traces(); got != empty || f.List() != "" {
		t.Fatalf("left behind: %s (was %s)\n%s", got, empty, f.List())
	}
}

// Without our tables, Flush finds the addresses by their labels.
func TestFlushWithoutTables(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	empty := f.traces()
	leased(t, f.plane(), 1, ownAll())
	f.flushRuleset()
	f.Node.Do(func() {
		_, err := Flush(slog.New(slog.DiscardHandler))
		require.NoError(t, err)
	})
	if got := f.traces(); got != empty {
		t.Fatalf("left behind: %s (was %s)", got, empty)
	}
}

// traces lists the addresses and MACs of the node.
func (f *planeFixture) traces() string {
	f.T.Helper()
	var out strings.Builder
	f.Node.Do(func() {
		addrs, err := netlink.AddrList(nil, netlink.FAMILY_ALL)
		require.NoError(f.T, err)
		for _, a := range addrs {
			if !a.IP.IsLinkLocalUnicast() { // which come and go with the link
				fmt.Fprintln(&out, a)
			}
		}
	})
	for _, m := range f.joined("eth1") {
		fmt.Fprintf(&out, "%x\n", []byte(m))
	}
	return out.String()
}

// A service with an address of the node's own is not served. The others are.
func TestOwnAddressIsRefused(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	mine := ownAll()
	mine.Name, mine.Address = "mine", netip.MustParseAddr(nfttest.NodeIP)
	err := p.Apply(spec.Ruleset{Index: 1, Services: []spec.Service{mine, other()}})
	require.ErrorIs(t, err, spec.ErrOwnAddress)
	f.assertKernelHas(spec.Ruleset{Index: 1, Services: []spec.Service{other()}})
	require.Contains(t, f.traces(), nfttest.NodeIP+"/24", "the node's own address is gone")
}

// A service is served as soon as its interface exists.
func TestInterfaceComesLater(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	late := other()
	late.Interface = "eth2"
	rs := spec.Ruleset{Index: 1, Services: []spec.Service{ownAll(), late}}
	require.ErrorIs(t, p.Apply(rs), spec.ErrNoInterface)
	_, err := p.Carrier("eth2")
	require.ErrorIs(t, err, spec.ErrNoInterface, "carrier")
	changes := f.watch(p)
	nfttest.Veth(f.Node, "eth2", f.Client, "c2")
	f.next(changes)
	nfttest.Eventually(t, "carrier", func() bool { up, err := p.Carrier("eth2"); return up && err == nil })
	require.NoError(t, p.Apply(rs))
	f.assertKernelHas(rs)
	if up, err := p.Carrier("eth1"); !up || err != nil {
		t.Fatalf("carrier of eth1: %v, %v", up, err)
	}
}

// An interface that was removed and made again gets its hook, address and MAC back.
func TestInterfaceIsMadeAnew(t *testing.T) {
	t.Parallel()
	f := newPlaneFixture(t)
	p := f.plane()
	rs := spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}}
	leased(t, p, 1, rs.Services...)
	want := f.traces()
	changes := f.watch(p)
	f.Node.Do(func() {
		link, err := netlink.LinkByName("eth1")
		require.NoError(t, err)
		require.NoError(t, netlink.LinkDel(link))
	})
	f.next(changes)
	require.ErrorIs(t, p.Apply(rs), spec.ErrNoInterface)
	nfttest.Veth(f.Node, "eth1", f.Client, "c1")
	f.Addresses()
	// More than one change is told of the removal: the next may be one of those.
	nfttest.Eventually(t, "carried again", func() bool { return p.Apply(rs) == nil })
	f.assertKernelHas(rs)
	if got := f.traces(); !sameLines(got, want) {
		t.Fatalf("traces %s, want %s", got, want)
	}
	f.ClientMAC, f.NodeMAC = f.MAC(f.Client, "c1"), f.MAC(f.Node, "eth1")
	if f.Observer().Passed(nfttest.TCPTo80(nfttest.ClientOf(false, ownAll().Hash, 3, 0), nfttest.SYN)) != 1 {
		t.Fatal("nothing passes on the new interface")
	}
}

func sameLines(a, b string) bool { return strings.Count(a, "\n") == strings.Count(b, "\n") }

// A dormant table lets everything pass. Apply wakes it.
func TestDormantTableIsWoken(t *testing.T) {
	t.Parallel()
	path := testenv.Tool(t, "nft")
	f := newPlaneFixture(t)
	p := f.plane()
	rs := spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}}
	leased(t, p, 1, rs.Services...)
	changes := f.watch(p)
	f.Node.Do(func() {
		out, err := exec.Command(path, "add table inet earshot { flags dormant; }").CombinedOutput()
		if err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	})
	f.next(changes)
	require.NoError(t, p.Apply(rs))
	f.assertKernelHas(rs)
	if strings.Contains(f.List(), "dormant") {
		t.Fatalf("still dormant:\n%s", f.List())
	}
	endLease(t, p)
	if f.Observer().Passed(nfttest.UDPTo(nfttest.ClientOf(false, ownAll().Hash, 3, 0), 80)) != 0 {
		t.Fatal("the hooks are not back")
	}
}
