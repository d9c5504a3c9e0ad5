package frames

import (
	"encoding/binary"
	"errors"
	"net"

	"github.com/mdlayher/packet"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
)

// A tap is a socket for frames.
type tap struct {
	reader
	conn     *packet.Conn
	ifi      *net.Interface
	protocol int
	resting  bool // it hears nothing
}

// openTap listens on an interface. The tap gives frames to take one by one.
func openTap(ns *conn.Namespace, ifname string, protocol int, resting bool, filter []bpf.Instruction, take func([]byte)) (*tap, error) {
	t := &tap{reader: reader{take: take}, protocol: protocol, resting: resting}
	err := ns.Do(func() (err error) {
		t.ifi, err = net.InterfaceByName(ifname)
		if err == nil {
			t.conn, err = listen(t.ifi, t.heard(), filter)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	t.interruptAt = t.conn.SetReadDeadline
	t.raw, err = t.conn.SyscallConn()
	if err != nil {
		return nil, errors.Join(err, t.conn.Close())
	}
	return t, nil
}

// unusedProtocol is one that no frame has: IEEE 802 has it for experiments. A tap for it is only a way to
// send, and tells when its interface goes.
const unusedProtocol = 0x88b5

func (t *tap) heard() int {
	if t.resting {
		return unusedProtocol
	}
	return t.protocol
}

// rest has the tap hear nothing, or hear its protocol again. The socket stays the same, so nothing is lost.
func (t *tap) rest(resting bool) {
	if t.resting == resting {
		return
	}
	t.resting = resting
	_ = t.raw.Control(func(fd uintptr) {
		protocol := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, uint16(t.heard())))
		_ = unix.Bind(int(fd), &unix.SockaddrLinklayer{Ifindex: t.ifi.Index, Protocol: protocol}) // without its interface it hears nothing anyway
	})
}

// connected reports whether the interface is up and has a carrier.
func (t *tap) connected() (connected bool) {
	_ = t.raw.Control(func(fd uintptr) { connected, _ = conn.Carrier(int(fd), t.ifi.Name) })
	return connected
}

// drain reads what has come by now. The kernel tells only one read that the interface has gone. If that is this
// one, it ends run, which would otherwise wait for ever.
func (t *tap) drain() {
	var failed error
	_ = t.raw.Control(func(fd uintptr) { failed = t.read(int(fd)) })
	if failed != nil {
		t.interrupt()
	}
}
