package nfttest

import (
	"encoding/binary"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/packet"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/nft/spec"
)

// Raw opens a raw socket for all frames on the client's interface.
func (w *Testbed) Raw() (*packet.Conn, *net.Interface) {
	w.T.Helper()
	return w.RawOn(w.Client, "c1")
}

// RawOn opens a raw socket for all frames on an interface.
func (w *Testbed) RawOn(n *Namespace, ifname string) (*packet.Conn, *net.Interface) {
	w.T.Helper()
	var conn *packet.Conn
	var ifi *net.Interface
	n.Do(func() {
		var err error
		ifi, err = net.InterfaceByName(ifname)
		require.NoError(w.T, err)
		conn, err = packet.Listen(ifi, packet.Raw, unix.ETH_P_ALL, nil)
		require.NoError(w.T, err)
	})
	w.T.Cleanup(func() { conn.Close() })
	return conn, ifi
}

// Sender returns a function that sends a packet from the client: to the
// cluster MAC if it goes to the virtual IP, else to the node's own.
func (w *Testbed) Sender() func(Packet) {
	w.T.Helper()
	w.T.Cleanup(Pin(w.T))
	conn, _ := w.Raw()
	return func(p Packet) {
		w.T.Helper()
		dst := w.NodeMAC
		if p.To.Addr() == SharedIP(p.To.Addr().Is6()) {
			dst = w.ClusterMAC(p.To.Addr())
		}
		for _, f := range p.Frames(w.ClientMAC, dst) {
			_, err := conn.WriteTo(f, &packet.Addr{HardwareAddr: dst})
			require.NoError(w.T, err)
		}
	}
}

// An Observer counts what passes Earshot's prerouting chain on the node.
type Observer struct {
	Send func(Packet)

	t     testing.TB
	conn  *nftables.Conn
	table *nftables.Table
	chain *nftables.Chain
}

// Observer adds a table of its own behind Earshot's.
func (w *Testbed) Observer() *Observer {
	w.T.Helper()
	behind := *nftables.ChainPriorityMangle + 1
	o := &Observer{t: w.T, table: &nftables.Table{Name: "observer", Family: nftables.TableFamilyINet}, Send: w.Sender()}
	o.chain = &nftables.Chain{Name: "prerouting", Table: o.table, Type: nftables.ChainTypeFilter, Hooknum: nftables.ChainHookPrerouting, Priority: &behind}
	w.Node.Do(func() {
		var err error
		o.conn, err = nftables.New(nftables.AsLasting())
		require.NoError(w.T, err)
		o.conn.AddTable(o.table)
		o.conn.AddChain(o.chain)
		for _, a := range []netip.Addr{SharedIP(false), SharedIP(true), NodeAddr(false)} {
			o.conn.AddRule(&nftables.Rule{Table: o.table, Chain: o.chain, Exprs: CountTo(a)})
		}
		require.NoError(w.T, o.conn.Flush())
	})
	w.T.Cleanup(func() { require.NoError(w.T, o.conn.CloseLasting()) })
	return o
}

// CountTo are the expressions that count packets to an address in an inet table.
func CountTo(a netip.Addr) []expr.Any {
	family, offset := byte(unix.NFPROTO_IPV4), uint32(16)
	if a.Is6() {
		family, offset = unix.NFPROTO_IPV6, 24
	}
	return []expr.Any{
		&expr.Meta{Key: expr.MetaKeyNFPROTO, Register: 1}, Equal(family),
		Load(expr.PayloadBaseNetworkHeader, offset, uint32(a.BitLen()/8)), Equal(a.AsSlice()...),
		&expr.Counter{},
	}
}

// Load loads a part of the packet into register 1.
func Load(base expr.PayloadBase, offset, length uint32) expr.Any {
	return &expr.Payload{DestRegister: 1, Base: base, Offset: offset, Len: length}
}

// Equal compares register 1.
func Equal(data ...byte) expr.Any { return &expr.Cmp{Op: expr.CmpOpEq, Register: 1, Data: data} }

// Counters are the packets so far to the virtual IPs and to the node's own.
func (o *Observer) Counters() (toShared, toNode uint64) {
	o.t.Helper()
	rules, err := o.conn.GetRules(o.table, o.chain)
	require.NoError(o.t, err)
	packets := func(r *nftables.Rule) uint64 {
		for _, e := range r.Exprs {
			if c, ok := e.(*expr.Counter); ok {
				return c.Packets
			}
		}
		return 0
	}
	return packets(rules[0]) + packets(rules[1]), packets(rules[2])
}

// Passed sends a packet and says how many came through. A second packet, to
// the node's own address, tells that the first has been decided about.
func (o *Observer) Passed(p Packet) int {
	o.t.Helper()
	before, marks := o.Counters()
	o.Send(p)
	o.Send(Packet{From: netip.MustParseAddrPort("10.9.9.9:9"), To: netip.MustParseAddrPort(NodeIP + ":9"), Protocol: UDP})
	var after uint64
	Eventually(o.t, "marker", func() bool {
		var now uint64
		after, now = o.Counters()
		return now > marks
	})
	return int(after - before)
}

// ToShared is the virtual IP that a client of this family speaks to.
func ToShared(from netip.AddrPort, port uint16) netip.AddrPort {
	return netip.AddrPortFrom(SharedIP(from.Addr().Is6()), port)
}

// TCPTo80 is a segment to port 80 of the virtual IP.
func TCPTo80(from netip.AddrPort, flags uint8) Packet {
	return Packet{From: from, To: ToShared(from, 80), Protocol: TCP, Flags: flags, Seq: 1000}
}

// UDPTo is a datagram to a port of the virtual IP.
func UDPTo(from netip.AddrPort, port uint16) Packet {
	return Packet{From: from, To: ToShared(from, port), Protocol: UDP, Payload: make([]byte, 64)}
}

// ESPTo is a packet of a protocol without ports to the virtual IP.
func ESPTo(from netip.AddrPort) Packet {
	return Packet{From: from, To: ToShared(from, 0), Protocol: ESP, Payload: append([]byte{1, 2, 3, 4}, make([]byte, 36)...)}
}

// Flow is the packet's flow as conntrack names it.
func (p Packet) Flow() spec.Flow {
	f := spec.Flow{Protocol: spec.Protocol(p.Protocol), Client: p.From, Server: p.To}
	switch p.Protocol {
	case ICMP, ICMP6:
		f.Client = netip.AddrPortFrom(p.From.Addr(), uint16(p.Payload[4])<<8|uint16(p.Payload[5]))
		f.Server = netip.AddrPortFrom(p.To.Addr(), uint16(p.Payload[0])<<8|uint16(p.Payload[1]))
	case ESP, GRE, AH:
		f.Client, f.Server = netip.AddrPortFrom(p.From.Addr(), 0), netip.AddrPortFrom(p.To.Addr(), 0)
	}
	return f
}

// Handshake opens a TCP connection to port 80 by hand, and returns a packet
// with data on it.
func (w *Testbed) Handshake(o *Observer, from netip.AddrPort) Packet {
	w.T.Helper()
	ack := w.HalfOpen(o, from)
	if o.Passed(ack) != 1 {
		w.T.Fatal("ACK did not pass")
	}
	ack.Flags |= PSH
	ack.Payload = []byte("hello")
	return ack
}

// HalfOpen opens a connection but for the client's last word, which it returns.
func (w *Testbed) HalfOpen(o *Observer, from netip.AddrPort) Packet {
	w.T.Helper()
	conn, _ := w.Raw()
	if o.Passed(TCPTo80(from, SYN)) != 1 {
		w.T.Fatal("SYN did not pass")
	}
	const eth = 14
	ip, protocol := 20, 9
	if from.Addr().Is6() {
		ip, protocol = 40, 6
	}
	buf := make([]byte, 2000)
	require.NoError(w.T, conn.SetReadDeadline(time.Now().Add(5*time.Second)))
	for {
		n, _, err := conn.ReadFrom(buf)
		require.NoError(w.T, err)
		f := buf[:n]
		if n < eth+ip+20 || f[eth+protocol] != TCP || f[eth+ip+13] != SYN|ACK || binary.BigEndian.Uint16(f[eth+ip+2:]) != from.Port() {
			continue
		}
		ack := TCPTo80(from, ACK)
		ack.Seq, ack.Ack = 1001, binary.BigEndian.Uint32(f[eth+ip+4:])+1
		return ack
	}
}

// Serve has the node listen on TCP and UDP port 80 of every address.
func (w *Testbed) Serve() {
	w.T.Helper()
	w.Node.Do(func() {
		l, err := net.Listen("tcp", ":80") // both families
		require.NoError(w.T, err)
		u, err := net.ListenPacket("udp", ":80")
		require.NoError(w.T, err)
		w.T.Cleanup(func() { l.Close(); u.Close() })
		go func() {
			for {
				c, err := l.Accept()
				if err != nil {
					return
				}
				w.T.Cleanup(func() { c.Close() })
			}
		}()
		go func() {
			buf := make([]byte, 2000)
			for {
				n, from, err := u.ReadFrom(buf)
				if err != nil {
					return
				}
				_, _ = u.WriteTo(buf[:n], from)
			}
		}()
	})
}
