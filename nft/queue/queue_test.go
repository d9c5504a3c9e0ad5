package queue

import (
	"context"
	"log/slog"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"earshot/hashmode"
	"earshot/nft/conn"
	"earshot/nft/conntrack"
	"earshot/nft/nfttest"
	"earshot/nft/rules"
	"earshot/nft/spec"
)

func TestMain(m *testing.M) { os.Exit(nfttest.Main(m)) }

// A queueFixture has the queue and the rules of a node, and nothing else of its data plane.
type queueFixture struct {
	*Queue
	t     testing.TB
	flows *conntrack.Table
}

// newQueueFixture opens the node's queue. The node has the virtual IPs.
func newQueueFixture(w *nfttest.Testbed) queueFixture {
	w.T.Helper()
	f := queueFixture{t: w.T}
	w.Node.Do(func() {
		ns, err := conn.CurrentNamespace()
		require.NoError(w.T, err)
		links, err := netlink.NewHandle(unix.NETLINK_ROUTE)
		require.NoError(w.T, err)
		tables, err := rules.New(slog.New(slog.NewTextHandler(w.T.Output(), nil)), ns, 300*time.Millisecond, Served(ns))
		require.NoError(w.T, err)
		f.flows = conntrack.New(ns, links)
		f.Queue = New(ns, tables, f.flows, time.Minute) // more than a test takes on a busy machine
		w.T.Cleanup(func() { f.flows.Close(); tables.Close(); links.Close(); ns.Close() })
	})
	return f
}

// ReadQueue makes it an nfttest.QueueReader.
func (f queueFixture) ReadQueue(ctx context.Context, ready func(), take func([]spec.QueuedPacket)) error {
	return f.Read(ctx, ready, take)
}

// apply brings services into the kernel with a long lease.
func (f queueFixture) apply(index uint64, services ...spec.Service) {
	f.t.Helper()
	rs := nfttest.WithQueue(index, services...)
	require.NoError(f.t, f.Follow(rs, func() error { return f.write(rs) }))
	require.NoError(f.t, f.KeepQueueing())
	require.NoError(f.t, f.tables.Lease(time.Now().Add(time.Hour)))
}

func (f queueFixture) write(rs spec.Ruleset) error {
	_, err := f.tables.Read()
	require.NoError(f.t, err)
	_, _, err = f.tables.Write(rs, nil, nil)
	return err
}

func clientOf(v6 bool, bucket hashmode.Bucket, skip int) nfttest.Packet {
	hash := nfttest.Web(v6, hashmode.Set{}, hashmode.Set{}, hashmode.Set{}).Hash
	return nfttest.UDPTo(nfttest.ClientOf(v6, hash, bucket, skip), 80)
}

// Another program on our queue is an error that names it. One process reads the queue only once.
func TestQueueTaken(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	first, second := newQueueFixture(w), newQueueFixture(w)
	k := w.Keep(first)
	for range 2 {
		err := second.Read(t.Context(), func() { t.Error("ready") }, func([]spec.QueuedPacket) {})
		require.ErrorIs(t, err, errTaken)
	}
	require.ErrorIs(t, first.Read(t.Context(), func() { t.Error("ready") }, func([]spec.QueuedPacket) {}), errRunning)
	require.NoError(t, k.Stop())
	w.Keep(second)
}

// Another program that has our queue gets no packets, because it might accept them.
func TestQueueOfAnotherProgram(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		w := nfttest.NewTestbed(t)
		f, other := newQueueFixture(w), newQueueFixture(w)
		take := nfttest.InState(v6, "take", 5)
		f.apply(1, take)
		o := w.Observer()
		datagram := clientOf(v6, 5, 0)
		nothing := func(when string) {
			t.Helper()
			s, err := bind(other.ns, spec.QueueNumber, other.limits)
			require.NoError(t, err)
			defer func() { require.NoError(t, s.Close()) }()
			require.NoError(t, s.receive(func(packet) {})) // the answer to the binding
			require.ErrorIs(t, f.Read(t.Context(), func() { t.Error("ready") }, func([]spec.QueuedPacket) {}), errTaken)
			for _, p := range []nfttest.Packet{datagram, nfttest.TCPTo80(datagram.From, nfttest.SYN)} {
				o.Passed(p)
			}
			if use, ok := readUse(f.ns, spec.QueueNumber); !ok || use.sequence != 0 {
				t.Errorf("%s: another program was given %d packets", when, use.sequence)
			}
		}
		nothing("before us")
		k := w.Keep(f)
		_, held := k.Send(o, datagram)
		k.Decide(spec.Drop, held...)
		require.NoError(t, k.Stop())
		nothing("after us")
		// It is the same with new rules, and our own program then gets packets.
		for _, ours := range []bool{false, true} {
			if ours {
				k = w.Keep(f)
			}
			w.Node.Do(func() {
				c, err := nftables.New()
				require.NoError(t, err)
				c.DelTable(&nftables.Table{Name: rules.TableName, Family: nftables.TableFamilyINet})
				require.NoError(t, c.Flush())
			})
			f.tables.Resync()
			f.apply(2, take)
			if !ours {
				nothing("rules made anew")
				continue
			}
			_, held := k.Send(o, datagram)
			assert.Len(t, held, 1, "not queued with new rules")
			k.Decide(spec.Drop, held...)
		}
	})
}

// A full queue or socket drops packets, and goes on.
func TestQueueFull(t *testing.T) {
	for name, limit := range map[string]func(*limits){
		"queue":  func(l *limits) { l.packets = 5 },
		"socket": func(l *limits) { l.buffer = 1 }, // the kernel has a least size
	} {
		t.Run(name, func(t *testing.T) {
			w := nfttest.NewTestbed(t)
			f := newQueueFixture(w)
			limit(&f.limits)
			pause := make(chan struct{})
			k := w.KeepWith(f, pause)
			f.apply(1, nfttest.InState(false, "take", 5))
			o := w.Observer()
			const sent = 60
			for i := range sent {
				require.Zero(t, o.Passed(clientOf(false, 5, i%10)), "a packet passed")
			}
			close(pause)
			use, _ := readUse(f.ns, spec.QueueNumber)
			if use.lost == 0 || use.lost >= sent {
				t.Fatalf("%d of %d packets lost", use.lost, sent)
			}
			k.Decide(spec.Drop, k.Wait(sent-int(use.lost))...)
			o.Passed(clientOf(false, 5, 0))
			k.Decide(spec.Pass, k.Wait(1)...)
			if shared, _ := o.Counters(); shared != 1 {
				t.Errorf("%d packets passed, want 1", shared)
			}
		})
	}
}

// A bucket is closed for verdicts before the kernel gives it away.
func TestPassBesideRelease(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	f := newQueueFixture(w)
	k := w.Keep(f)
	f.apply(1, nfttest.InState(false, "take", 5))
	o := w.Observer()
	_, held := k.Send(o, nfttest.TCPTo80(clientOf(false, 5, 0).From, nfttest.SYN))
	require.Len(t, held, 1, "not queued")
	rs := nfttest.WithQueue(2, nfttest.InState(false, "drain", 5))
	require.NoError(t, f.Follow(rs, func() error {
		k.Decide(spec.Pass, held...)
		return f.write(rs)
	}))
	if shared, _ := o.Counters(); shared != 0 || len(f.waiting) != 0 {
		t.Errorf("%d packets passed, %d wait", shared, len(f.waiting))
	}
}

// A packet without a verdict is dropped after some time.
func TestQueuedPacketsExpire(t *testing.T) {
	w := nfttest.NewTestbed(t)
	f := newQueueFixture(w)
	f.limits.wait = spec.VerdictTimeout / 30
	k := w.Keep(f)
	f.apply(1, nfttest.InState(false, "take", 5))
	o := w.Observer()
	o.Passed(clientOf(false, 5, 0))
	held := k.Wait(1)
	nfttest.Eventually(t, "the packet's end", func() bool {
		f.mu.Lock()
		defer f.mu.Unlock()
		return len(f.waiting) == 0
	})
	k.Decide(spec.Pass, held...)
	if shared, _ := o.Counters(); shared != 0 {
		t.Error("it passed")
	}
}

// Bucket and flow of a queued packet are those that the kernel sees. When the packet has passed,
// conntrack knows the flow.
func TestQueuedPacketsAreAsTheKernelSeesThem(t *testing.T) {
	t.Parallel()
	nfttest.EachIP(t, func(t *testing.T, v6 bool) {
		w := nfttest.NewTestbed(t)
		w.Share()
		f := newQueueFixture(w)
		s := nfttest.Web(v6, hashmode.Set{}, hashmode.Set{}, hashmode.Set{})
		s.TakingOver, s.Ports, s.Hash.Mode = hashmode.Range(0, 7), nil, hashmode.SourceIPSourcePortDestPort
		f.apply(1, s)
		k, o := w.Keep(f), w.Observer()
		all, err := spec.Addresses([]spec.Service{s})
		require.NoError(t, err)
		tracked, held := map[uint8]int{}, map[uint8]int{}
		rapid.Check(t, func(rt *rapid.T) {
			packet := drawPacket(rt, v6)
			_, hash := all[0].Decider(packet.Protocol, packet.To.Port())
			bucket := hash.Bucket(packet.From, packet.To.Port())
			got, waiting := k.Send(o, packet)
			switch {
			case got == "pass": // of a flow that another draw has opened
				return
			case packet.Protocol == nfttest.TCP && packet.Flags != nfttest.SYN && got == "drop":
				return // of a flow of the old owner
			case (got == "hold") != s.TakingOver.Has(bucket):
				rt.Fatalf("%+v of bucket %d: %s", packet, bucket, got)
			case got == "drop":
				return
			}
			if h := waiting[0]; h.Bucket != bucket || h.Flow != trackedAs(packet) {
				rt.Fatalf("%+v of bucket %d is held as %+v", packet, bucket, h)
			}
			k.Decide(spec.Pass, waiting...)
			held[packet.Protocol]++
			known, err := f.flows.Has([]spec.Flow{waiting[0].Flow})
			require.NoError(t, err)
			if known[0] {
				tracked[packet.Protocol]++
			} else if slices.Contains([]uint8{nfttest.UDP, nfttest.SCTP, nfttest.ESP, nfttest.GRE, nfttest.ICMP, nfttest.ICMP6, 253}, packet.Protocol) {
				rt.Fatalf("%+v has passed, but its flow is not known", waiting[0])
			}
		})
		t.Logf("held %v, tracked of these %v", held, tracked)
	})
}
