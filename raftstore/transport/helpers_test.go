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

// logBuffer is a log that can be read.
type logBuffer struct {
	mu   sync.Mutex
	text bytes.Buffer
}

func (l *logBuffer) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(b)
}

func (l *logBuffer) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.String()
}

// localhostNodes says that the nodes of the cluster are at 127.0.0.1.
type localhostNodes struct{}

func (localhostNodes) IsNode(a netip.Addr) bool { return a == netip.MustParseAddr("127.0.0.1") }

// testPort opens a port for server id "s1". run makes it accept.
func testPort(t *testing.T, key Key, log io.Writer) *Port {
	t.Helper()
	p, err := Listen(Options{
		Listen: "127.0.0.1:0", Key: key, Name: "n1", ServerID: "s1", Lease: time.Second, Log: slog.New(slog.NewTextHandler(log, nil)),
	}, localhostNodes{})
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
