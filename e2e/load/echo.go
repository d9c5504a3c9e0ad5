package load

import (
	"encoding/binary"
	"errors"
	"net"
	"syscall"
	"time"

	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"
)

// A datagram has the magic, a unique number and, in an answer, the node's name.
const (
	echoMagic = "earshot?"
	echoHead  = len(echoMagic) + 8
)

func question(id uint64) []byte {
	return binary.BigEndian.AppendUint64([]byte(echoMagic), id)
}

// parseEcho returns the number of a datagram, and the name in an answer.
func parseEcho(b []byte) (id uint64, node string, ok bool) {
	if len(b) < echoHead || string(b[:len(echoMagic)]) != echoMagic {
		return 0, "", false
	}
	return binary.BigEndian.Uint64(b[len(echoMagic):]), string(b[echoHead:]), true
}

// padded makes a datagram longer.
func padded(b []byte, size int) []byte {
	return append(b, make([]byte, max(size-len(b), 0))...)
}

// A udpSocket knows the address to which each datagram came. Otherwise an answer from the shared
// address would leave with the node's own address.
type udpSocket interface {
	read(b []byte) (n int, at net.IP, from net.Addr, err error)
	write(b []byte, at net.IP, to net.Addr) error
	Close() error
}

type udpSocket4 struct{ *ipv4.PacketConn }

func (e udpSocket4) read(b []byte) (int, net.IP, net.Addr, error) {
	n, control, from, err := e.ReadFrom(b)
	if err != nil {
		return 0, nil, nil, err
	}
	return n, control.Dst, from, nil
}

func (e udpSocket4) write(b []byte, at net.IP, to net.Addr) error {
	_, err := e.WriteTo(b, &ipv4.ControlMessage{Src: at}, to)
	return err
}

type udpSocket6 struct{ *ipv6.PacketConn }

func (e udpSocket6) read(b []byte) (int, net.IP, net.Addr, error) {
	n, control, from, err := e.ReadFrom(b)
	if err != nil {
		return 0, nil, nil, err
	}
	return n, control.Dst, from, nil
}

func (e udpSocket6) write(b []byte, at net.IP, to net.Addr) error {
	_, err := e.WriteTo(b, &ipv6.ControlMessage{Src: at}, to)
	return err
}

// listenEcho opens a socket for IPv4 and one for IPv6 if the kernel has that.
func listenEcho(address string) ([]udpSocket, error) {
	conn, err := net.ListenPacket("udp4", address)
	if err != nil {
		return nil, err
	}
	four := ipv4.NewPacketConn(conn)
	if err := errors.Join(four.SetControlMessage(ipv4.FlagDst, true), enlarge(conn.(*net.UDPConn))); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	conn6, err := net.ListenPacket("udp6", address)
	if errors.Is(err, syscall.EAFNOSUPPORT) {
		return []udpSocket{udpSocket4{four}}, nil
	}
	if err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	six := ipv6.NewPacketConn(conn6)
	if err := errors.Join(six.SetControlMessage(ipv6.FlagDst, true), enlarge(conn6.(*net.UDPConn))); err != nil {
		return nil, errors.Join(err, conn.Close(), conn6.Close())
	}
	return []udpSocket{udpSocket4{four}, udpSocket6{six}}, nil
}

// echo answers until the socket is closed.
func echo(conn udpSocket, name string, delay time.Duration) error {
	buf := make([]byte, 1<<16)
	for {
		n, at, from, err := conn.read(buf)
		if err != nil {
			return err
		}
		if _, _, ok := parseEcho(buf[:n]); !ok {
			continue
		}
		answer := append(buf[:echoHead:echoHead], name...)
		if delay > 0 {
			time.AfterFunc(delay, func() { _ = conn.write(answer, at, from) }) // as below
			continue
		}
		if err := conn.write(answer, at, from); errors.Is(err, net.ErrClosed) {
			return err
		} // the client notices a lost answer
	}
}
