package e2e

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"net/textproto"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// serveFTP starts vsftpd on a node. Its file "name" has the node's name.
func serveFTP(t *testing.T, n *lab.Node) {
	t.Helper()
	config := "listen=YES\nrun_as_launching_user=YES\nanonymous_enable=YES\nno_anon_password=YES\nseccomp_sandbox=NO\n" +
		"isolate=NO\nisolate_network=NO\nmax_per_ip=0\nanon_root=" + n.Path("ftp") + "\n"
	require.NoError(t, errors.Join(os.Mkdir(n.Path("ftp"), 0o755), os.WriteFile(n.Path("ftp/name"), []byte(n.Name), 0o644),
		os.WriteFile(n.Path("vsftpd.conf"), []byte(config), 0o644)))
	_, err := n.Namespace.Start(lab.Command{Path: testenv.Tool(t, "vsftpd"), Args: []string{n.Path("vsftpd.conf")}, Log: n.Path("vsftpd.log")})
	require.NoError(t, err)
	lab.Eventually(t, moveLimit, "vsftpd listens", func() error {
		conn, err := n.Dial(t.Context(), "tcp", "127.0.0.1:21")
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// ftpSession is a client that is logged in.
type ftpSession struct {
	client  *lab.Client
	source  netip.Addr
	control *textproto.Conn
}

const ftpLimit = time.Minute // for a whole connection

func (s *ftpSession) dial(port int) (conn net.Conn, err error) {
	err = s.client.Do(func() error {
		d := net.Dialer{LocalAddr: &net.TCPAddr{IP: s.source.AsSlice()}, Timeout: moveLimit}
		conn, err = d.Dial("tcp", netip.AddrPortFrom(serviceAddr, uint16(port)).String())
		return err
	})
	if err != nil {
		return nil, err
	}
	return conn, conn.SetDeadline(time.Now().Add(ftpLimit))
}

func loginFTP(client *lab.Client, source int) (*ftpSession, error) {
	s := &ftpSession{client: client, source: client.Source(source)}
	conn, err := s.dial(21)
	if err != nil {
		return nil, err
	}
	s.control = textproto.NewConn(conn)
	if _, _, err = s.control.ReadResponse(220); err == nil {
		_, err = s.say(230, "USER anonymous")
	}
	return s, err
}

func (s *ftpSession) say(code int, line string) (string, error) {
	if err := s.control.PrintfLine("%s", line); err != nil {
		return "", err
	}
	_, text, err := s.control.ReadResponse(code)
	return text, err
}

// passive asks for the file on a connection that the client opens.
func (s *ftpSession) passive() (net.Conn, error) {
	text, err := s.say(229, "EPSV")
	if err != nil {
		return nil, err
	}
	var port int
	_, text, _ = strings.Cut(text, "|||")
	if _, err := fmt.Sscanf(text, "%d", &port); err != nil {
		return nil, err
	}
	data, err := s.dial(port)
	if err == nil {
		_, err = s.say(150, "RETR name")
	}
	return data, err
}

// active asks for the file on a connection that the server opens.
func (s *ftpSession) active() (net.Conn, error) {
	listener, err := s.client.Listen("tcp", netip.AddrPortFrom(s.source, 0).String())
	if err != nil {
		return nil, err
	}
	defer listener.Close()
	if _, err := s.say(200, fmt.Sprintf("EPRT |1|%s|%d|", s.source, listener.Addr().(*net.TCPAddr).Port)); err != nil {
		return nil, err
	}
	if _, err := s.say(150, "RETR name"); err != nil { // the server has connected
		return nil, err
	}
	return listener.Accept()
}

// fetch downloads the node's name in both modes.
func (s *ftpSession) fetch() (node string, err error) {
	for _, open := range []func() (net.Conn, error){s.passive, s.active} {
		data, err := open()
		if err != nil {
			return "", fmt.Errorf("%s: %w", s.source, err)
		}
		name, err := io.ReadAll(data)
		data.Close()
		_, _, end := s.control.ReadResponse(226)
		if err := errors.Join(err, end); err != nil {
			return "", fmt.Errorf("%s: %w", s.source, err)
		}
		node = string(name)
	}
	return node, nil
}

// shortSessions has clients log in, fetch and leave all the time, until its result is called. So some log
// in just when their bucket is handed over.
func shortSessions(t *testing.T, client *lab.Client) (stop func()) {
	var running sync.WaitGroup
	done := make(chan struct{})
	for worker := range 4 {
		running.Go(func() {
			for count := 0; ; count++ {
				select {
				case <-done:
					t.Logf("%d short sessions", count)
					return
				default:
				}
				s, err := loginFTP(client, 100+(4*count+worker)%800)
				if err == nil {
					_, err = s.fetch()
					s.control.Close()
				}
				assert.NoError(t, err, "a short session")
			}
		})
	}
	return sync.OnceFunc(func() {
		close(done)
		running.Wait()
	})
}

// With move_when: idle, FTP clients that are logged in can fetch files after out. The node has drained when
// they have left, and no session fails when it comes back in.
func TestFTPSessionsSurviveOut(t *testing.T) {
	longTest(t)
	service := web("sourceip", "tcp/21")
	service.MoveWhen = "idle"
	l := newEmptyLab(t, lab.Options{Nodes: 2, Services: map[string]lab.Service{"web": service}})
	for _, n := range l.Nodes {
		serveFTP(t, n)
	}
	startAgents(t, l)
	awaitFirstMoves(t, l)
	stays, leaves := l.Nodes[0], l.Nodes[1]
	sessions := map[*ftpSession]string{}
	onLeaving := 0
	for i := range 24 {
		s, err := loginFTP(l.Clients[0], i)
		require.NoError(t, err)
		sessions[s], err = s.fetch()
		require.NoError(t, err)
		if sessions[s] == leaves.Name {
			onLeaving++
		}
	}
	require.NotZero(t, onLeaving, "%s has no session", leaves.Name)
	stopShortSessions := shortSessions(t, l.Clients[0])
	defer stopShortSessions()

	command(t, stays, "out", leaves.Name)
	shareBecomes(t, stays, leaves.Name, func(own int) bool { return own <= onLeaving })
	for s, before := range sessions {
		node, err := s.fetch()
		assert.NoError(t, err, "a session of %s after out", before)
		assert.Equal(t, before, node, "the node of a session after out")
		s.control.Close()
	}
	t.Log(command(t, stays, "out", leaves.Name, "--wait"))
	command(t, stays, "in", leaves.Name)
	shareBecomes(t, stays, leaves.Name, func(own int) bool { return own == service.Buckets/2 })
	t.Logf("buckets were taken back %d times", strings.Count(stays.DebugLog()+leaves.DebugLog(), "taking back"))
}
