package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/coder/websocket"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// browser is Chromium on a client, which the test drives by the DevTools protocol.
type browser struct {
	t     *testing.T
	conn  *websocket.Conn
	calls int
	hosts map[string]bool // that it has asked for anything
}

// startBrowser opens an empty page.
func startBrowser(t *testing.T, c *lab.Client) *browser {
	t.Helper()
	program := testenv.Tool(t, "chromium")
	dir := t.TempDir()
	args := []string{
		"--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
		"--disable-component-update", "--disable-sync", "--remote-debugging-port=9222", "--user-data-dir=" + dir, "about:blank",
	}
	if os.Geteuid() == 0 {
		args = append([]string{"--no-sandbox"}, args...) // it refuses to run as root otherwise
	}
	// It would connect to any bus that it finds, and aborts when that goes away.
	noBus := []string{"DBUS_SYSTEM_BUS_ADDRESS=disabled:", "DBUS_SESSION_BUS_ADDRESS=disabled:"}
	p, err := c.Start(lab.Command{Path: program, Args: args, Env: noBus, Log: filepath.Join(dir, "log")})
	require.NoError(t, err)
	t.Cleanup(func() {
		_ = p.Kill()
		_ = unix.Kill(-p.Pid(), unix.SIGKILL) // its other processes go on writing for a moment
		lab.Eventually(t, moveLimit, "the browser's folder is gone", func() error { return os.RemoveAll(dir) })
	})
	b := &browser{t: t, hosts: map[string]bool{}}
	lab.Eventually(t, time.Minute, "the browser runs", func() error {
		_, text, err := get(t.Context(), c.Namespace, "http://127.0.0.1:9222/json/list")
		if err != nil {
			return err
		}
		var tabs []struct{ WebSocketDebuggerURL string }
		if err := json.Unmarshal([]byte(text), &tabs); err != nil || len(tabs) == 0 {
			return fmt.Errorf("no page in %s: %w", text, err)
		}
		dial := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return c.Dial(ctx, network, address)
		}}}
		b.conn, _, err = websocket.Dial(t.Context(), tabs[0].WebSocketDebuggerURL, &websocket.DialOptions{HTTPClient: dial})
		return err
	})
	b.conn.SetReadLimit(16 << 20)
	t.Cleanup(func() { _ = b.conn.CloseNow() })
	b.call("Network.enable", nil)
	return b
}

// call runs a method and returns its result. It notes whom the browser asks meanwhile.
func (b *browser) call(method string, params map[string]any) json.RawMessage {
	b.t.Helper()
	b.calls++
	ctx, cancel := context.WithTimeout(b.t.Context(), time.Minute)
	defer cancel()
	request, err := json.Marshal(map[string]any{"id": b.calls, "method": method, "params": params})
	require.NoError(b.t, err)
	require.NoError(b.t, b.conn.Write(ctx, websocket.MessageText, request))
	for {
		_, text, err := b.conn.Read(ctx)
		require.NoError(b.t, err, method)
		var m struct {
			ID     int
			Method string
			Params struct{ Request struct{ URL string } }
			Result json.RawMessage
			Error  *struct{ Message string }
		}
		require.NoError(b.t, json.Unmarshal(text, &m))
		if u, err := url.Parse(m.Params.Request.URL); m.Method == "Network.requestWillBeSent" && err == nil && u.Scheme != "data" {
			b.hosts[u.Host] = true
		}
		if m.ID == b.calls {
			if m.Error != nil && strings.Contains(m.Error.Message, "navigated") && method == "Runtime.evaluate" {
				return json.RawMessage("{}") // the page is being loaded again, and shows nothing
			}
			if m.Error != nil {
				b.t.Fatalf("%s: %s", method, m.Error.Message)
			}
			return m.Result
		}
	}
}

// eval runs a script in the page and returns its value as text.
func (b *browser) eval(script string) string {
	b.t.Helper()
	var r struct {
		Result struct{ Value any }
	}
	require.NoError(b.t, json.Unmarshal(b.call("Runtime.evaluate", map[string]any{"expression": script}), &r))
	return fmt.Sprint(r.Result.Value)
}

// await waits until the page shows a text, and returns how long that took.
func (b *browser) await(text string) time.Duration {
	b.t.Helper()
	return lab.Eventually(b.t, moveLimit, "the page shows "+text, func() error {
		if shown := b.eval("document.title + '\\n' + document.body.innerText"); !strings.Contains(shown, text) {
			return fmt.Errorf("it shows %s", shown)
		}
		return nil
	})
}

// The page in a real browser, of a cluster in which things happen.
func TestTheStatusPage(t *testing.T) {
	t.Parallel()
	takePlaces(t, heavyLab)
	const evil = `<script>document.title="taken"</script><img src=//192.168.56.99/ onerror=document.title="taken">`
	l := watchedCluster(t, 3)
	n1, n3 := l.Nodes[0], l.Nodes[2]
	service := n1.Config.Services["web"]
	program := n1.Path("x") + evil // the page shows the name of a check's program, and not its output
	require.NoError(t, os.MkdirAll(filepath.Dir(program), 0o755))
	require.NoError(t, os.Symlink("/bin/sh", program))
	service.Check = map[string]any{"exec": []string{program, "-c", `test -e "$0"`, n1.Path("ok")}, "interval": "200ms"}
	n1.Config.Services = map[string]lab.Service{"web": service}
	b := startBrowser(t, l.Clients[0]) // skips the test before anything else starts
	startAgents(t, l)
	home := n1.Port.Addr.String() + ":7441"
	b.call("Page.navigate", map[string]any{"url": "http://" + home + "/"})
	b.await("Healthy")
	b.await("serves you (" + l.Clients[0].Port.Addr.String() + ")")

	setOK(t, false, n1)
	b.await(evil)
	if title := b.eval("document.title"); !strings.HasSuffix(title, "Earshot") {
		t.Errorf("title %q", title)
	}
	// The list of events may be newer than the status, which the page's readers share.
	lab.Eventually(t, moveLimit, "the title warns", func() error {
		if title := b.eval("document.title"); title != "! Earshot" {
			return fmt.Errorf("it is %q", title)
		}
		return nil
	})
	b.phone()
	b.notesFit()
	setOK(t, true, n1)
	b.await("Healthy")

	b.eval("window.kept = document.querySelector('td')") // a reader's place
	require.NoError(t, n3.Kill())
	t.Logf("the page shows a death after %v", b.await("n3 is down"))
	assert.Equal(t, "true", b.eval("kept.isConnected"), "the table was made anew")
	b.phone()
	require.NoError(t, n1.Kill())
	b.await("? Earshot")
	b.await("this page is stale")
	b.await("This node is unreachable")
	require.NoError(t, n1.Start())
	b.await("another failure")
	b.call("Emulation.setScriptExecutionDisabled", map[string]any{"value": true})
	b.call("Page.reload", nil)
	b.await("n3 is down")
	if len(b.hosts) != 1 || !b.hosts[home] {
		t.Errorf("the browser asked %v", b.hosts)
	}
}

// phone checks that a narrow screen shows the page without scrolling sideways, and that a screen
// reader finds its way.
func (b *browser) phone() {
	b.t.Helper()
	b.call("Emulation.setDeviceMetricsOverride", map[string]any{"width": 360, "height": 700, "deviceScaleFactor": 1, "mobile": true})
	if width := b.eval("document.documentElement.scrollWidth"); width != "360" {
		b.t.Errorf("the page is %s wide on a screen of 360", width)
	}
	lab.Eventually(b.t, moveLimit, "a screen reader finds its way", b.readable)
}

// notesFit checks that the reason why a node cannot serve is on the screen, and stretches no row of figures.
func (b *browser) notesFit() {
	b.t.Helper()
	lab.Eventually(b.t, moveLimit, "the notes fit", func() error {
		const script = `{ const note = document.querySelector('.note div')?.getBoundingClientRect();
			const rows = [...document.querySelectorAll('.shares tbody tr:not(.note)')].map(r => r.offsetHeight);
			note && note.left >= 0 && note.right <= innerWidth && Math.max(...rows) < 40 || JSON.stringify([note, rows]) }`
		if got := b.eval(script); got != "true" {
			return fmt.Errorf("the note and the rows: %s", got)
		}
		return nil
	})
}

// readable reports what a screen reader does not find.
func (b *browser) readable() error {
	type text struct{ Value any }
	var tree struct {
		Nodes []struct{ Role, Name text }
	}
	verdict := b.eval("document.querySelector('[role=status] h1').textContent")
	if err := json.Unmarshal(b.call("Accessibility.getFullAXTree", nil), &tree); err != nil {
		return err
	}
	found := map[string]bool{}
	for _, n := range tree.Nodes {
		found[fmt.Sprintf("%v %v", n.Role.Value, n.Name.Value)] = true
	}
	for _, want := range []string{"heading " + verdict, "heading Nodes", "region Shares of web", "rowheader n1", "columnheader State"} {
		if !found[want] {
			return fmt.Errorf("no %s", want)
		}
	}
	return nil
}
