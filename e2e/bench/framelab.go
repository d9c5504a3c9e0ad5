package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"

	"github.com/cilium/ebpf/asm"
	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
	"earshot/nft/nfttest"
)

// frameLab is a sender with a cable to the node of each way.
type frameLab struct {
	senders *lab.Namespace
	ways    []*frameWay
}

func (f *frameLab) way(name string) *frameWay {
	for _, w := range f.ways {
		if w.name == name {
			return w
		}
	}
	return nil
}

// newFrameLab builds the nodes. Ways that this machine does not support are left out, with a note.
func newFrameLab(ctx context.Context, ways []*frameWay) (f *frameLab, notes []string, err error) {
	f = &frameLab{}
	defer func() {
		if err != nil {
			err = errors.Join(err, f.close())
		}
	}()
	if f.senders, err = lab.NewNamespace("sender"); err != nil {
		return f, nil, err
	}
	for i, w := range ways {
		err := f.add(ctx, w, fmt.Sprintf("c%d", i))
		switch {
		case errors.Is(err, errNoRules):
			notes = append(notes, "SKIPPED "+err.Error())
		case err != nil:
			return f, notes, fmt.Errorf("%s: %w", w.name, err)
		}
	}
	// Without its plain drop, a way cannot be compared.
	f.ways = slices.DeleteFunc(f.ways, func(w *frameWay) bool { return w.base != "" && f.way(w.base) == nil })
	return f, notes, nil
}

func (f *frameLab) close() error {
	for _, w := range f.ways {
		w.close()
	}
	if f.senders != nil {
		f.senders.Close()
	}
	return nil
}

func (w *frameWay) close() {
	for _, s := range w.sends {
		if s != nil {
			s.close()
		}
	}
	if w.end != nil {
		w.end()
	}
	if w.plane != nil {
		_ = w.plane.Close() // the node goes with its rules
	}
	w.node.Close()
}

// connect gives the node of a way its cable, its addresses and its rules.
func (f *frameLab) connect(ctx context.Context, w *frameWay, cable string) error {
	nodeMAC := net.HardwareAddr{2, 0xea, 9, 0, 0, 1}
	if err := f.senders.Do(func() error { return frameCable(cable, w.node, nodeMAC) }); err != nil {
		return err
	}
	if err := w.node.Do(func() error { return errors.Join(frameAddresses(), countAtInput()) }); err != nil {
		return err
	}
	return w.rules(ctx, w.node)
}

// add builds the node of a way, and checks that it separates own from foreign frames.
func (f *frameLab) add(ctx context.Context, w *frameWay, cable string) (err error) {
	if w.node, err = lab.NewNamespace(w.name); err != nil {
		return err
	}
	if err := f.connect(ctx, w, cable); err != nil {
		w.close()
		return err
	}
	f.ways = append(f.ways, w)
	if w.card {
		if err := f.senders.Do(func() error { cable, err = frameCard(cable); return err }); err != nil {
			return err
		}
	}
	for kind := range frameKinds {
		if w.kinds != nil && !slices.Contains(w.kinds, kind) {
			continue
		}
		if err := f.plug(w, kind, cable); err != nil {
			return err
		}
	}
	return nil
}

// plug opens the socket for one kind of frames.
func (f *frameLab) plug(w *frameWay, kind frameKind, cable string) error {
	packets := packetsFor(w, kind)
	if kind == knownFrames {
		if err := w.node.Do(func() error { return track(packets) }); err != nil {
			return err
		}
	}
	err := f.senders.Do(func() error { return w.openSocket(kind, cable, packets) })
	if err != nil {
		return err
	}
	return f.check(w, kind)
}

// openSocket prepares the sending of packets at a cable of the current namespace.
func (w *frameWay) openSocket(kind frameKind, cable string, packets []nfttest.Packet) error {
	mac, err := net.ParseMAC(clusterMAC)
	if err != nil {
		return err
	}
	var frames [][]byte
	for _, p := range packets {
		frames = append(frames, p.Frames(net.HardwareAddr{2, 0xea, 9, 0, 0, 2}, mac)...)
	}
	w.sends[kind], err = newFrameSend(cable, frames)
	return err
}

// check sends each frame of a kind once. All own ones and no foreign one must reach the node's input
// hook.
func (f *frameLab) check(w *frameWay, kind frameKind) error {
	if err := w.renewLease(); err != nil {
		return err
	}
	before, err := w.counted()
	if err != nil {
		return err
	}
	if err := f.senders.Do(func() error { return w.sends[kind].send(kind.clients() / frameChunk) }); err != nil {
		return err
	}
	want := uint64(0)
	if kind != foreignFrames {
		want = uint64(kind.clients())
	}
	// The last frames may arrive after send has returned.
	return lab.Poll(context.Background(), formLimit, func() error {
		after, err := w.counted()
		if err == nil && after-before != want {
			err = fmt.Errorf("%s: %d of %d %s frames came through, want %d", w.name, after-before, kind.clients(), kind, want)
		}
		return err
	})
}

// checkAll finds out whether all frames still go where they went at first. What is measured would be
// something else otherwise.
func (f *frameLab) checkAll() error {
	for _, w := range f.ways {
		for kind := range frameKinds {
			if w.sends[kind] == nil {
				continue
			}
			if err := f.check(w, kind); err != nil {
				return err
			}
		}
	}
	return nil
}

// packetsFor returns TCP segments of many clients, all of one kind for this way.
func packetsFor(w *frameWay, kind frameKind) []nfttest.Packet {
	random := rand.New(rand.NewPCG(1, uint64(kind)))
	var packets []nfttest.Packet
	for len(packets) < kind.clients() {
		n := random.Uint32()
		from := netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, byte(n >> 16), byte(n >> 8), byte(n)}), uint16(1024+random.IntN(60000)))
		to := w.to[random.IntN(len(w.to))]
		if w.owns != nil && w.owns(from, to) != (kind != foreignFrames) {
			continue
		}
		packets = append(packets, nfttest.Packet{From: from, To: to, Protocol: nfttest.TCP, Flags: nfttest.ACK})
	}
	return packets
}

// track tells the connection tracking of the current namespace the flows of some packets.
func track(packets []nfttest.Packet) error {
	const established, hour = 3, 3600
	for _, p := range packets {
		forward := netlink.IPTuple{
			Protocol: p.Protocol, SrcIP: p.From.Addr().AsSlice(), SrcPort: p.From.Port(), DstIP: p.To.Addr().AsSlice(), DstPort: p.To.Port(),
		}
		reverse := netlink.IPTuple{
			Protocol: p.Protocol, SrcIP: forward.DstIP, SrcPort: forward.DstPort, DstIP: forward.SrcIP, DstPort: forward.SrcPort,
		}
		err := netlink.ConntrackCreate(netlink.ConntrackTable, unix.AF_INET, &netlink.ConntrackFlow{
			FamilyType: unix.AF_INET, Forward: forward, Reverse: reverse, TimeOut: hour, ProtoInfo: &netlink.ProtoInfoTCP{State: established},
		})
		if err != nil && !errors.Is(err, unix.EEXIST) {
			return fmt.Errorf("track a flow: %w", err)
		}
	}
	return nil
}

// frameCable connects the current namespace to the node.
func frameCable(name string, node *lab.Namespace, mac net.HardwareAddr) error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	veth := netlink.NewVeth(attrs)
	veth.PeerName, veth.PeerHardwareAddr, veth.PeerNamespace = frameDevice, mac, netlink.NsFd(node.Fd())
	if err := netlink.LinkAdd(veth); err != nil {
		return fmt.Errorf("add cable: %w", err)
	}
	return netlink.LinkSetUp(veth)
}

// frameCard returns an interface whose frames come to the other end of the cable as from a network card:
// XDP takes them off their packets, and sends them on.
func frameCard(cable string) (string, error) {
	out, err := netlink.LinkByName(cable)
	if err != nil {
		return "", err
	}
	attrs := netlink.NewLinkAttrs()
	attrs.Name = cable + "in"
	veth := netlink.NewVeth(attrs)
	veth.PeerName = cable + "card"
	if err := netlink.LinkAdd(veth); err != nil {
		return "", fmt.Errorf("add card: %w", err)
	}
	card, err := netlink.LinkByName(veth.PeerName)
	if err != nil {
		return "", err
	}
	err = attachXDP(veth.PeerName, asm.Mov.Imm(asm.R1, int32(out.Attrs().Index)), asm.Mov.Imm(asm.R2, 0), asm.FnRedirect.Call(), asm.Return())
	return attrs.Name, errors.Join(err, netlink.LinkSetUp(card), netlink.LinkSetUp(veth))
}

// frameAddresses gives the node its own address.
func frameAddresses() error {
	link, err := netlink.LinkByName(frameDevice)
	if err != nil {
		return err
	}
	own, err := netlink.ParseAddr("192.168.56.11/24")
	if err != nil {
		return err
	}
	return errors.Join(netlink.LinkSetUp(link), netlink.AddrAdd(link, own))
}

// counted returns how many frames reached the node's input hook.
func (w *frameWay) counted() (n uint64, err error) {
	err = w.node.Do(func() error {
		c, err := nftables.New()
		if err != nil {
			return err
		}
		rules, err := c.GetRules(&nftables.Table{Name: "bench", Family: nftables.TableFamilyIPv4}, &nftables.Chain{Name: "input"})
		if err != nil || len(rules) != 1 {
			return fmt.Errorf("read counter: %d rules, %w", len(rules), err)
		}
		n = rules[0].Exprs[0].(*expr.Counter).Packets
		return nil
	})
	return n, err
}

// countAtInput counts and drops all frames that reach the input hook.
func countAtInput() error {
	return dropping(nftables.TableFamilyIPv4, &nftables.Chain{
		Name: "input", Hooknum: nftables.ChainHookInput, Priority: nftables.ChainPriorityFilter,
	}, &expr.Counter{})
}
