package transport

import (
	"bytes"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// patient is how long a test waits for what should take far less.
const patient = 5 * time.Minute

// logText is a log that can be read.
type logText struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logText) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logText) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// localhost is a cluster whose nodes are at 127.0.0.1.
type localhost struct{}

func (localhost) IsNode(a netip.Addr) bool { return a == netip.MustParseAddr("127.0.0.1") }

// testPort opens a port for server id "s1". run makes it accept.
func testPort(t *testing.T, key Key, log io.Writer) *Port {
	t.Helper()
	p, err := Listen(Options{
		Listen: "127.0.0.1:0", Key: key, Name: "n1", ServerID: "s1", Lease: time.Second, Log: slog.New(slog.NewTextHandler(log, nil)),
	}, localhost{})
	require.NoError(t, err)
	t.Cleanup(func() { p.Close() })
	return p
}

// run has the port answer requests until the test ends.
func (p *Port) run(t *testing.T) *Port {
	ended := make(chan error, 1)
	ctx := t.Context()
	go func() { ended <- p.Run(ctx, http.NotFoundHandler()) }()
	t.Cleanup(func() {
		assert.NoError(t, <-ended)
	})
	return p
}

// ask sends a request to the port, as a node does.
func (p *Port) ask(t *testing.T) {
	t.Helper()
	client := p.Client()
	defer client.CloseIdleConnections()
	answer, err := client.Get("https://" + p.Addr() + "/")
	if err != nil {
		t.Errorf("a node's request: %v", err)
		return
	}
	answer.Body.Close()
}

// handshaking is the number of connections that have not proved the key.
func (p *Port) handshaking() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.pending
}
