package rawsock

import (
	"encoding/binary"
	"errors"
	"net"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
)

// A Tap is a packet socket on one interface, with its Reader.
type Tap struct {
	Reader
	Conn      *packet.Conn
	Interface *net.Interface
	Protocol  int
	resting   bool // it hears nothing
}

// OpenTap listens on an interface. The tap gives frames to take one by one.
func OpenTap(ns *conn.Namespace, ifname string, protocol int, resting bool, filter []bpf.Instruction, take func([]byte)) (*Tap, error) {
	t := &Tap{take: take, Protocol: protocol, resting: resting}
	err := ns.Do(func() (err error) {
		t.Interface, err = net.InterfaceByName(ifname)
		if err != nil {
			return err
		}
		t.Conn, err = Listen(t.Interface, t.heard(), filter)
		return err
	})
	if err != nil {
		return nil, err
	}
	t.interruptAt = t.Conn.SetReadDeadline
	t.raw, err = t.Conn.SyscallConn()
	if err != nil {
		return nil, errors.Join(err, t.Conn.Close())
	}
	return t, nil
}

// unusedProtocol is an EtherType that no frame has: IEEE 802 reserves it for experiments. A tap for it only sends, and
// notices when its interface goes.
const unusedProtocol = 0x88b5

func (t *Tap) heard() int {
	if t.resting {
		return unusedProtocol
	}
	return t.Protocol
}

// Rest has the tap hear nothing, or hear its protocol again. The socket stays the same, so nothing is lost.
func (t *Tap) Rest(resting bool) {
	if t.resting == resting {
		return
	}
	t.resting = resting
	_ = t.raw.Control(func(fd uintptr) {
		protocol := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, uint16(t.heard())))
		_ = unix.Bind(int(fd), &unix.SockaddrLinklayer{Ifindex: t.Interface.Index, Protocol: protocol}) // without its interface it hears nothing anyway
	})
}

// Connected reports whether the interface is up and has a carrier.
func (t *Tap) Connected() (connected bool) {
	_ = t.raw.Control(func(fd uintptr) { connected, _ = conn.Carrier(int(fd), t.Interface.Name) })
	return connected
}

// Drain reads what has come by now. The kernel reports to only one read that the interface has gone. If Drain gets that
// error, it ends Run, which would otherwise wait for ever.
func (t *Tap) Drain() {
	var failed error
	_ = t.raw.Control(func(fd uintptr) { failed = t.read(int(fd)) })
	if failed != nil {
		t.interrupt()
	}
}

// MTU returns the current MTU of the interface.
func (t *Tap) MTU() int {
	mtu := t.Interface.MTU
	_ = t.raw.Control(func(fd uintptr) { // it may have changed since the tap was opened
		if r, err := unix.NewIfreq(t.Interface.Name); err == nil && unix.IoctlIfreq(int(fd), unix.SIOCGIFMTU, r) == nil {
			mtu = int(r.Uint32())
		}
	})
	return mtu
}

// Deliver hands the tap a frame that was heard elsewhere, as in the kernel's log.
func (t *Tap) Deliver(frame []byte) { t.take(frame) }
