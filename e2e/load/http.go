package load

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

// request makes one request on a new connection. A request that has begun is finished even if the
// generator is stopped.
func (p Plan) request(_ context.Context, _ int, source netip.Addr, report func(Record)) {
	r := Record{Start: time.Now(), Client: netip.AddrPortFrom(source, 0)}
	conn, err := p.connect(&r)
	if err == nil {
		err = p.exchange(conn, bufio.NewReader(conn), &r, "close")
		conn.Close()
	}
	r.finish(err)
	report(r)
}

// connect opens a connection from the client's address, and notes the port.
func (p Plan) connect(r *Record) (net.Conn, error) {
	d := net.Dialer{
		Deadline:  r.Start.Add(p.Timeout),
		LocalAddr: net.TCPAddrFromAddrPort(r.Client),
		KeepAlive: -1, // no packets beside the requests
	}
	conn, err := d.Dial("tcp", p.Target.String())
	if err != nil {
		return nil, err
	}
	r.Client, r.Opened = conn.LocalAddr().(*net.TCPAddr).AddrPort(), time.Since(r.Start)
	info, err := tcpInfo(conn.(*net.TCPConn))
	if err != nil {
		conn.Close()
		return nil, err
	}
	// No data was sent yet, so both figures are those of the handshake.
	r.Resent, r.RTT = int(info.Total_retrans), time.Duration(info.Rtt)*time.Microsecond
	return conn, nil
}

// tcpInfo has the kernel's figures for a connection. Unlike a timer, they ignore a busy machine.
func tcpInfo(conn *net.TCPConn) (*unix.TCPInfo, error) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil, err
	}
	var info *unix.TCPInfo
	var infoErr error
	err = raw.Control(func(fd uintptr) { info, infoErr = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO) })
	return info, errors.Join(err, infoErr)
}

// exchange sends one request and reads the whole answer.
func (p Plan) exchange(conn net.Conn, in *bufio.Reader, r *Record, connection string) error {
	if err := conn.SetDeadline(r.Start.Add(p.Timeout)); err != nil {
		return err
	}
	_, err := fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: %s\r\nConnection: %s\r\n\r\n", p.Path, p.Target, connection)
	if err != nil {
		return err
	}
	r.Node, err = ReadHTTP(in)
	return err
}

// ReadHTTP reads a whole answer. It returns the node's name, also beside an error.
func ReadHTTP(in *bufio.Reader) (node string, err error) {
	answer, err := http.ReadResponse(in, nil)
	if err != nil {
		return "", err
	}
	defer answer.Body.Close()
	node = answer.Header.Get(nodeHeader)
	if _, err := io.Copy(io.Discard, answer.Body); err != nil {
		return node, err
	}
	if answer.StatusCode != http.StatusOK {
		return node, fmt.Errorf("answer: %s", answer.Status)
	}
	return node, nil
}

// finish notes the result, and the time unless it was noted when the answer came.
func (r *Record) finish(err error) {
	if r.Latency == 0 {
		r.Latency = time.Since(r.Start)
	}
	if err != nil {
		r.fail(err)
	}
}
