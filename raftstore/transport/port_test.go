package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
)

// I7: bad bytes and half-open connections cost no more than a log line.
func TestI7StrangersAtThePort(t *testing.T) {
	var log logBuffer
	p := testPort(t, GenerateKey(), &log).run(t)
	var open []net.Conn
	defer func() {
		for _, c := range open {
			c.Close()
		}
	}()
	for i := range 300 {
		c, err := net.Dial("tcp", p.Addr())
		require.NoError(t, err)
		open = append(open, c) // most say nothing at all
		if i%3 == 0 {
			fmt.Fprintf(c, "GET / HTTP/1.1\r\n\r\n%d", i)
		}
	}
	assert.LessOrEqual(t, p.handshaking(), maxHandshakesEach, "connections without a key")
	testenv.Eventually(t, "an end of the silent ones", func() bool {
		p.mu.Lock()
		defer p.mu.Unlock()
		return p.pending == 0 && len(p.handshakes) == 0
	})
	p.ask(t)
	assert.LessOrEqual(t, strings.Count(log.String(), "\n"), 10, "log lines:\n%s", log.String())
}

// One host with many addresses can use up the limit for strangers. The cluster's own nodes get
// through (I7).
func TestStrangersShutNoNodeOut(t *testing.T) {
	p := testPort(t, GenerateKey(), io.Discard).run(t)
	for host := range byte(maxHandshakes/maxHandshakesEach + 1) {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 1, 1+host)}}
		for range maxHandshakesEach {
			c, err := dialer.Dial("tcp", p.Addr())
			require.NoError(t, err)
			defer c.Close()
		}
	}
	testenv.Eventually(t, "as many as may be", func() bool { return p.handshaking() == maxHandshakes })
	p.ask(t)
}

func TestNoAccessWithoutTheKey(t *testing.T) {
	p := testPort(t, GenerateKey(), io.Discard).run(t)
	raftTransport := p.NewTransport(hclog.NewNullLogger())
	raftTransport.Start(nil)
	defer raftTransport.Stop(nil)
	for _, protocol := range []string{protocolRaft, protocolHTTP, "h2", ""} {
		config := &tls.Config{InsecureSkipVerify: true, ServerName: anyServer, NextProtos: []string{protocol}}
		if protocol == "" {
			config.NextProtos = nil
		}
		c, err := tls.Dial("tcp", p.Addr(), config)
		if err != nil {
			continue
		}
		// TLS 1.3 tells the client of its refusal on the first read.
		require.NoError(t, c.SetDeadline(time.Now().Add(patient)))
		fmt.Fprintf(c, "GET / HTTP/1.1\r\nHost: x\r\n\r\n")
		if got, err := io.ReadAll(c); len(got) > 0 || err == nil {
			t.Errorf("by %q a stranger reads %q, %v", protocol, got, err)
		}
		c.Close()
	}
}

// A request that was given up while it was on its way does not arrive later: the other node reads
// a reset, and not what was left of the request.
func TestCancelledRequestDoesNotArriveLater(t *testing.T) {
	p := testPort(t, GenerateKey(), io.Discard)
	accepted := make(chan net.Conn, 1)
	go func() {
		c, err := tls.NewListener(p.listener, p.tls).Accept()
		if err == nil {
			err = c.(*tls.Conn).Handshake()
		}
		assert.NoError(t, err)
		accepted <- c
	}()
	asks, err := p.newPool().DialTLSContext(t.Context(), "tcp", p.Addr())
	require.NoError(t, err)
	asked := <-accepted
	if asked == nil {
		t.FailNow()
	}
	defer asked.Close()
	// The kernels of both have taken all that they take, and more waits.
	require.NoError(t, asks.SetWriteDeadline(time.Now().Add(100*time.Millisecond)))
	_, err = asks.Write(make([]byte, 64<<20))
	require.ErrorIs(t, err, os.ErrDeadlineExceeded, "a request without an end")
	asks.Close()
	// As the kernel has it: TLS makes something of its own of half a record.
	if n, err := io.Copy(io.Discard, asked.(*tls.Conn).NetConn()); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("%d bytes came after that, and %v", n, err)
	}
}

// Certificates are valid whatever the clocks say, so their verification uses no clock.
func TestCertificateVerificationIgnoresTheClock(t *testing.T) {
	i := testPort(t, GenerateKey(), io.Discard).keys.Load().held[0].identity
	for _, config := range []*tls.Config{i.serverConfig(), i.clientConfig(protocolHTTP, anyServer)} {
		if now := config.Time(); now.Before(i.cert.Leaf.NotBefore) || now.After(i.cert.Leaf.NotAfter) {
			t.Errorf("verified at %s: %s – %s", now, i.cert.Leaf.NotBefore, i.cert.Leaf.NotAfter)
		}
	}
}

// A node may start again as soon as Run has returned, also if that never began to accept.
func TestThePortIsFreeAfterRun(t *testing.T) {
	ended, end := context.WithCancel(t.Context())
	end()
	for range 200 {
		p := testPort(t, GenerateKey(), io.Discard)
		require.NoError(t, p.Run(ended, http.NotFoundHandler()))
		l, err := net.Listen("tcp", p.Addr())
		require.NoError(t, err)
		l.Close()
	}
}
