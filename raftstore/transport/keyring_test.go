package transport

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
)

func portWith(t *testing.T, keys ...Key) *Port {
	t.Helper()
	p := testPort(t, keys[0], io.Discard)
	setKeys(t, p, keys...)
	return p
}

func setKeys(t *testing.T, p *Port, keys ...Key) {
	t.Helper()
	require.NoError(t, p.SetKeys(keys...))
}

func request(client *http.Client, to *Port) error {
	answer, err := client.Get("https://" + to.Addr() + "/")
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	_, err = io.Copy(io.Discard, answer.Body) // so that the connection stays open
	return err
}

func TestNodesConnectIfTheyShareAKey(t *testing.T) {
	old, next := GenerateKey(), GenerateKey()
	steps := [][]Key{{old}, {old, next}, {next, old}, {next}}
	for i, serverKeys := range steps {
		server := portWith(t, serverKeys...).run(t)
		for j, clientKeys := range steps {
			client := portWith(t, clientKeys...).Client()
			err := request(client, server)
			client.CloseIdleConnections()
			if apart := i == 0 && j == 3 || i == 3 && j == 0; apart && !errors.Is(err, ErrWrongKey) || !apart && err != nil {
				t.Errorf("from step %d to step %d: %v", j, i, err)
			}
		}
	}
}

// Ids are public. Naming one must not stand in for the key.
func TestTheIDOfAKeyOpensNothing(t *testing.T) {
	old, next := GenerateKey(), GenerateKey()
	server := portWith(t, next).run(t)
	config := portWith(t, old).keys.Load().held[0].clientConfig(protocolHTTP, anyServer)
	config.NextProtos, config.InsecureSkipVerify = []string{protocolHTTP, protocolKey + next.ID()}, true
	c, err := tls.Dial("tcp", server.Addr(), config)
	if err == nil {
		defer c.Close()
		_, err = c.Read(make([]byte, 1)) // the server's refusal comes after the client's handshake
	}
	if !isWrongKey(err) {
		t.Errorf("a certificate of the old key: %v", err)
	}
}

func TestDroppingAKeyClosesItsConnections(t *testing.T) {
	old, next := GenerateKey(), GenerateKey()
	for _, side := range []string{"client", "server"} {
		ports := map[string]*Port{"client": portWith(t, old, next), "server": portWith(t, old, next).run(t)}
		accepting := ports["server"].openRaft()
		connect := func() (near, far net.Conn) {
			near, err := ports["client"].dial(t.Context(), protocolRaft, ports["server"].Addr(), "s1")
			require.NoError(t, err)
			far, _ = accepting.Accept()
			t.Cleanup(func() { near.Close(); far.Close() })
			_ = far.SetDeadline(time.Now().Add(patient))
			return near, far
		}
		_, withOld := connect()
		setKeys(t, ports["client"], next, old)
		near, far := connect()
		setKeys(t, ports[side], next)
		if _, err := withOld.Read(make([]byte, 1)); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("the %s keeps a connection of the old key: %v", side, err)
		}
		_, err := near.Write([]byte{1})
		if _, read := far.Read(make([]byte, 1)); err != nil || read != nil {
			t.Errorf("the %s has closed a connection of the new key: %v, %v", side, err, read)
		}
	}
}

// After the switch no request uses the old key, so that its end cuts none.
func TestRequestsMoveToThePreferredKey(t *testing.T) {
	old, next := GenerateKey(), GenerateKey()
	server, p := portWith(t, old, next).run(t), portWith(t, old, next)
	client := p.Client()
	defer client.CloseIdleConnections()
	before := request(client, server)
	setKeys(t, p, next, old)
	require.NoError(t, errors.Join(before, request(client, server)))
	held := p.keys.Load().held
	testenv.Eventually(t, "the old connection to close", func() bool { return held[0].conns.len() == 1 && held[1].conns.len() == 0 })
}

func TestAChangeOfKeysEndsInvitations(t *testing.T) {
	old, next := GenerateKey(), GenerateKey()
	var log logBuffer
	p := testPort(t, old, &log).run(t)
	open := func() Code {
		code, err := p.Invite(Invitation{Until: time.Now().Add(time.Hour), Nodes: 1, Greeter: fakeGreeter{}, Shared: true})
		require.NoError(t, err)
		return code
	}
	code := open()
	assert.Equal(t, code, open(), "a shared invitation is not used again")
	visit, err := code.Call(t.Context(), p.Addr())
	require.NoError(t, err)
	defer visit.Close()
	setKeys(t, p, next)
	_, err = visit.Borrow(Ticket{1})
	assert.ErrorIs(t, err, ErrCode, "a machine that was connected")
	_, err = call(t, code, p, true)
	assert.ErrorIs(t, err, ErrCode, "a code from before")
	if got, err := call(t, open(), p, true); err != nil || got != next.Text() {
		t.Errorf("a new code does not give the new key: %v", err)
	}
	if n := strings.Count(log.String(), `giving the cluster key to an invited machine" address=127.0.0.1`); n != 1 {
		t.Errorf("%d lines about the key:\n%s", n, log.String())
	}
}

func TestAHandshakeGetsItsKeyOrANotice(t *testing.T) {
	old, next := GenerateKey(), GenerateKey()
	p := portWith(t, next)
	p.notices.Store(&map[string]string{old.ID(): "notice"})
	for id, wantKey := range map[string]bool{next.ID(): true, old.ID(): false} {
		c := &keyedConn{}
		hello := tls.ClientHelloInfo{Conn: c, ServerName: anyServer, SupportedProtos: []string{protocolKey + id}}
		_, err := p.configFor(&hello)
		if err != nil || (c.key != nil) != wantKey {
			t.Errorf("the connection has a key: %v, want %v: %v", c.key != nil, wantKey, err)
		}
	}
}
