package web

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/coordinator/event"
	"earshot/coordinator/protocol"
	"earshot/internal/devtools/testenv"
)

// fakeNode is the node n1 that the pages are about.
type fakeNode struct {
	statuses, scrapes atomic.Int32
	silent            error
	slow              time.Duration
}

func (n *fakeNode) Status(ctx context.Context) api.Status {
	n.statuses.Add(1)
	if !protocol.Pause(ctx, n.slow) {
		return api.Status{}
	}
	return api.Status{Cluster: api.ClusterStatus{Node: "n1"}, Warnings: []string{"<script>"}}
}

func (n *fakeNode) Metrics() []byte {
	n.scrapes.Add(1)
	return []byte("earshot_answering 1\n")
}

func (n *fakeNode) Health() error { return n.silent }

func (n *fakeNode) Names() []string { return []string{"n1.mgmt.example.org"} }

func (n *fakeNode) Ready() error { return n.Health() }

func (n *fakeNode) Exposed(netip.AddrPort) bool { return false }

func (n *fakeNode) Which(client netip.Addr) map[string]You {
	return map[string]You{"web": {Client: client.String(), Node: "n2"}}
}

func (n *fakeNode) History() History { return History{} }

// fakePage shows only the name of its node.
type fakePage struct{}

func (fakePage) HTML(s api.Status, you map[string]You, _ History, _ time.Time) []byte {
	return fmt.Appendf(nil, "%s sees %s", s.Cluster.Node, you["web"].Client)
}

func (fakePage) Policy() string { return "default-src 'none'" }

// ask sends a request from an address to the pages.
func ask(pages http.Handler, method, host, path, from string) *http.Response {
	r := httptest.NewRequest(method, path, nil)
	r.Host, r.RemoteAddr = host, from
	w := httptest.NewRecorder()
	pages.ServeHTTP(w, r)
	return w.Result()
}

func body(t *testing.T, r *http.Response) string {
	t.Helper()
	text, err := io.ReadAll(r.Body)
	require.NoError(t, err)
	return string(text)
}

// A foreign web page whose name leads here reads nothing.
func TestForeignHostHeaderIsRefused(t *testing.T) {
	pages := Pages("n1", &fakeNode{}, fakePage{})
	for host, want := range map[string]int{
		"192.168.56.11": 200, "192.168.56.11:7441": 200, "[::1]:7441": 200, "localhost:8080": 200, "N1": 200, "n1.local": 200,
		"N1.mgmt.example.org:7441": 200, "n1.mgmt.example.org.": 200, "n1.mgmt.example.org.example.com": 421,
		"example.org": 421, "localhost.example.org": 421, "n1.example.org": 421, "": 200, ":7441": 421, "127.0.0.1.example.org": 421,
	} {
		if r := ask(pages, "GET", host, "/metrics", "192.0.2.7:99"); r.StatusCode != want {
			t.Errorf("%q: status %d, want %d", host, r.StatusCode, want)
		}
	}
	if text := body(t, ask(pages, "GET", "x.example.org", "/", "192.0.2.7:99")); !strings.Contains(text, "ask for http://") {
		t.Errorf("no next step in %q", text)
	}
}

func TestThePagesAreOnlyRead(t *testing.T) {
	pages := Pages("n1", &fakeNode{}, fakePage{})
	for _, method := range []string{"POST", "PUT", "DELETE", "OPTIONS"} {
		if r := ask(pages, method, "localhost", "/status.json", "192.0.2.7:99"); r.StatusCode != 405 || r.Header.Get("Allow") == "" {
			t.Errorf("%s: status %d", method, r.StatusCode)
		}
	}
	r := ask(pages, "GET", "localhost", "/status.json", "192.0.2.7:99")
	if r.Header.Get("Access-Control-Allow-Origin") != "" || r.Header.Get("Content-Security-Policy") == "" {
		t.Errorf("headers %v", r.Header)
	}
}

func TestTheStatusSaysWhoAnswersTheAsker(t *testing.T) {
	pages := Pages("n1", &fakeNode{}, fakePage{})
	for from, want := range map[string]string{"192.0.2.7:99": "192.0.2.7", "[::ffff:192.0.2.7]:99": "192.0.2.7", "127.0.0.1:99": ""} {
		var answer struct {
			Nodes    []any
			Warnings []string
			You      map[string]You
		}
		text := body(t, ask(pages, "GET", "localhost", "/status.json", from))
		require.NoError(t, json.Unmarshal([]byte(text), &answer))
		if answer.You["web"].Client != want || answer.Nodes == nil || len(answer.Warnings) != 1 {
			t.Errorf("%s is told %s", from, text)
		}
	}
}

// Many askers cost one status a second. Who asked first may go away meanwhile.
func TestConcurrentRequestsShareOneStatus(t *testing.T) {
	n := &fakeNode{slow: 50 * time.Millisecond}
	pages := Pages("n1", n, fakePage{})
	gone, leave := context.WithCancel(t.Context())
	defer leave()
	var asking sync.WaitGroup
	began := time.Now()
	for i := range 50 {
		asking.Go(func() {
			r := httptest.NewRequest("GET", "http://localhost/status.json", nil)
			if i == 0 {
				r = r.WithContext(gone)
				time.AfterFunc(10*time.Millisecond, leave)
			}
			w := httptest.NewRecorder()
			pages.ServeHTTP(w, r)
			if i > 0 && !strings.Contains(w.Body.String(), `"node":"n1"`) {
				t.Errorf("got %s", w.Body)
			}
		})
		asking.Go(func() { ask(pages, "GET", "localhost", "/metrics", "192.0.2.7:99") })
	}
	asking.Wait()
	if most := 1 + int32(time.Since(began)/time.Second); n.statuses.Load() > most || n.scrapes.Load() > most {
		t.Errorf("%d statuses and %d scrapes", n.statuses.Load(), n.scrapes.Load())
	}
}

func TestHealthIsWhetherTheNodeAnswers(t *testing.T) {
	n := &fakeNode{}
	pages := Pages("n1", n, fakePage{})
	if r := ask(pages, "GET", "localhost", "/healthz", "192.0.2.7:99"); r.StatusCode != 200 {
		t.Errorf("status %d", r.StatusCode)
	}
	n.silent = errors.New("no leader")
	r := ask(pages, "GET", "localhost", "/healthz", "192.0.2.7:99")
	if text := body(t, r); r.StatusCode != 503 || !strings.Contains(text, "no leader") {
		t.Errorf("status %d: %s", r.StatusCode, text)
	}
}

// serve runs a server and returns the addresses at which it answers, one after the other.
func serve(t *testing.T, address string, pages http.Handler) *Server {
	s := NewServer(func() (string, error) { return address, nil }, slog.New(slog.NewTextHandler(t.Output(), nil)))
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx, pages) }()
	t.Cleanup(func() {
		stop()
		assert.NoError(t, <-ended)
	})
	return s
}

func freeAddress(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer l.Close()
	return l.Addr().String()
}

func answers(address string) bool {
	r, err := http.Get("http://" + address + "/metrics")
	if err != nil {
		return false
	}
	defer r.Body.Close()
	return r.StatusCode == 200
}

func TestATakenPortIsTriedAgain(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	address := taken.Addr().String()
	s := serve(t, address, Pages("n1", &fakeNode{}, fakePage{}))
	testenv.Eventually(t, "a problem", func() bool { return len(s.Problems()) > 0 })
	if p := s.Problems()[0]; !strings.Contains(p, address) || !strings.Contains(p, "ss -ltnp") {
		t.Errorf("problem %q", p)
	}
	taken.Close()
	testenv.Eventually(t, "the pages answer", func() bool { return answers(address) })
	testenv.Eventually(t, "no problem is left", func() bool { return len(s.Problems()) == 0 })
}

func TestTheServerMovesAndEnds(t *testing.T) {
	first, second := freeAddress(t), freeAddress(t)
	s := serve(t, first, Pages("n1", &fakeNode{}, fakePage{}))
	testenv.Eventually(t, "the first address answers", func() bool { return answers(first) })
	s.Follow(func() (string, error) { return second, nil })
	testenv.Eventually(t, "the second address answers", func() bool { return answers(second) })
	assert.False(t, answers(first), "the first address still answers")
	s.Follow(nil)
	testenv.Eventually(t, "the pages are off", func() bool { return !answers(second) })
}

// Clients that never send a whole request keep nobody waiting, and too long a header is refused.
func TestSlowAndHugeRequestsEnd(t *testing.T) {
	address := freeAddress(t)
	serve(t, address, Pages("n1", &fakeNode{}, fakePage{}))
	testenv.Eventually(t, "the pages answer", func() bool { return answers(address) })
	for range 2 * maxConnections {
		slow, err := net.Dial("tcp", address)
		require.NoError(t, err)
		defer slow.Close()
		fmt.Fprint(slow, "GET / HTTP/1.1\r\n")
	}
	testenv.Eventually(t, "the pages answer beside slow clients", func() bool { return answers(address) })
	huge, err := net.Dial("tcp", address)
	require.NoError(t, err)
	defer huge.Close()
	fmt.Fprintf(huge, "GET / HTTP/1.1\r\nHost: localhost\r\nX: %s\r\n\r\n", strings.Repeat("x", 16<<10))
	r, err := http.ReadResponse(bufio.NewReader(huge), nil)
	if err != nil || r.StatusCode != http.StatusRequestHeaderFieldsTooLarge {
		t.Errorf("a header of 16 KiB: %v, %v", r, err)
	}
}

// leakingNode has a text of a peer wherever the pages can show one.
type leakingNode struct {
	fakeNode
	text string
}

func (n *leakingNode) Status(context.Context) api.Status {
	return api.Status{
		Warnings: []string{n.text}, Nodes: []api.NodeStatus{{Problems: []string{n.text}}},
		Services: []api.ServiceStatus{{Nodes: []api.ShareStatus{{Unfit: n.text}}}},
	}
}

func (n *leakingNode) Ready() error     { return errors.Join(errors.New(n.text), errors.New(n.text)) }
func (n *leakingNode) History() History { return History{Events: []event.Event{{Reason: n.text}}} }

// wholePage shows all that it gets.
type wholePage struct{ fakePage }

func (wholePage) HTML(s api.Status, _ map[string]You, past History, _ time.Time) []byte {
	return fmt.Append(nil, s, past)
}

func TestThePagesShowNoSecretAndNothingThatSteers(t *testing.T) {
	for text, stays := range map[string]string{
		"/bin/check: exit status 1, not 0: password=s3cret": "exit status 1",
		"/bin/check did not end in time: s3cret":            "did not end in time",
		`the answer does not contain "s3cret"`:              "does not contain",
		`greets with "s3cret", not with 220`:                "greets with",
		"check: none → http http://127.0.0.1/alive/s3cret":  "http://127.0.0.1/",
		"check: none → tcp 127.0.0.1:80 expect=s3cret":      "tcp 127.0.0.1:80",
		"status is 503, not 200-299\u009b\u202e":            "status is 503, not 200-299",
	} {
		pages := Pages("n1", &leakingNode{text: text}, wholePage{})
		for _, path := range []string{"/", "/status.json", "/readyz"} {
			shown := body(t, ask(pages, "GET", "localhost", path, "127.0.0.1:99"))
			testenv.Contains(t, shown, stays)
			testenv.NotContains(t, shown, "s3cret", "\u009b", "\u202e")
		}
	}
}
