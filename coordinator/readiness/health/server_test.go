package health

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// testTimeout is long enough for a busy machine. Tests that have to wait for it use short.
const testTimeout = 30 * time.Second

// listen starts a server at a free port and returns its address.
func listen(t *testing.T, answer func(net.Conn)) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { ln.Close() })
	go func() {
		for {
			conn, err := ln.Accept()
			if err != nil {
				return
			}
			go func() {
				defer conn.Close()
				answer(conn)
			}()
		}
	}()
	return ln.Addr().String()
}

// says answers with a text and closes.
func says(text string) func(net.Conn) {
	return func(conn net.Conn) {
		first := make([]byte, 1024)
		if strings.HasPrefix(text, "HTTP") { // a server that closes with a request unread resets
			_, _ = conn.Read(first)
		}
		_, _ = conn.Write([]byte(text))
	}
}

// hangs sends nothing until the client closes.
func hangs(conn net.Conn) { awaitClose(conn) }

// stops sends a text and then hangs.
func stops(text string) func(net.Conn) {
	return func(conn net.Conn) {
		_, _ = conn.Write([]byte(text))
		awaitClose(conn)
	}
}

// endless sends a text, and then another one again and again.
func endless(text, rest string) func(net.Conn) {
	return func(conn net.Conn) {
		_, err := conn.Write([]byte(text))
		for more := []byte(strings.Repeat(rest, 1000)); err == nil; {
			_, err = conn.Write(more)
		}
	}
}

// resets ends a connection with a reset.
func resets(conn net.Conn) { _ = conn.(*net.TCPConn).SetLinger(0) }

func awaitClose(conn net.Conn) {
	buf := make([]byte, 1024)
	for {
		if _, err := conn.Read(buf); err != nil {
			return
		}
	}
}

// refusing is an address that is taken, and at which no server listens.
func refusing(t *testing.T) string {
	t.Helper()
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	require.NoError(t, err)
	t.Cleanup(func() { _ = unix.Close(fd) })
	require.NoError(t, unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}))
	at, err := unix.Getsockname(fd)
	require.NoError(t, err)
	return fmt.Sprintf("127.0.0.1:%d", at.(*unix.SockaddrInet4).Port)
}

// makeCheck returns the check of a valid Spec.
func makeCheck(t *testing.T, s Spec) *check {
	t.Helper()
	if s.Timeout == 0 {
		s.Timeout = testTimeout
	}
	c, problems := newCheck(s, runner)
	require.Empty(t, problems, "%+v", s)
	return c
}

// once asks once and returns the failure in words, or "".
func once(t *testing.T, s Spec) string {
	t.Helper()
	a := attempts{check: makeCheck(t, s)}
	err := errHangs
	// On a busy machine, a probe may end too late to say why. Then the check is made again.
	for deadline := time.Now().Add(time.Minute); errors.Is(err, errHangs) && time.Now().Before(deadline); {
		if err = a.once(context.Background()); a.pending != nil {
			for range a.pending { // until the attempt has ended
			}
		}
	}
	if err != nil {
		return err.Error()
	}
	return ""
}

// short gives a check a short timeout.
func short(s Spec) Spec {
	s.Timeout = 50 * time.Millisecond
	return s
}

// judges runs a check. It must pass for "", and else fail with these words.
func judges(t *testing.T, s Spec, want string) {
	t.Helper()
	got := once(t, s)
	if want == "" && got != "" || want != "" && !strings.Contains(got, want) {
		t.Errorf("%s %s: %q, not %q", s.Kind, s.Label(), got, want)
	}
}

func TestTCP(t *testing.T) {
	judges(t, Spec{Kind: kindTCP, Target: listen(t, hangs)}, "")
	judges(t, Spec{Kind: kindTCP, Target: listen(t, endless("", "x"))}, "")
	judges(t, Spec{Kind: kindTCP, Target: refusing(t)}, "connection refused")
	judges(t, short(Spec{Kind: kindTCP, Target: deaf(t)}), "in time")
}

// deaf is the address of a listener with a full queue: it answers no SYN.
func deaf(t *testing.T) string {
	t.Helper()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	t.Cleanup(func() { ln.Close() })
	raw, err := ln.(*net.TCPListener).SyscallConn()
	require.NoError(t, err)
	shrink(t, raw)
	for {
		conn, err := net.DialTimeout("tcp", ln.Addr().String(), 200*time.Millisecond)
		if err != nil {
			return ln.Addr().String()
		}
		t.Cleanup(func() { conn.Close() })
	}
}
