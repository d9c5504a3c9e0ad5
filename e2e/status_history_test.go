package e2e

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

func homePageHas(t *testing.T, l *lab.Lab, n *lab.Node, text string) {
	t.Helper()
	lab.Eventually(t, moveLimit, "the page has "+text, func() error {
		_, page, err := get(t.Context(), l.Clients[0].Namespace, "http://"+n.Port.Addr.String()+":7441/")
		if err == nil && !strings.Contains(page, text) {
			err = fmt.Errorf("it has %s", page)
		}
		return err
	})
}

// The history has what happened before a crash, although that tore its last line. New events follow it.
func TestEventsOutliveARestart(t *testing.T) {
	t.Parallel()
	l := watchedCluster(t, 1)
	startAgents(t, l)
	n, file := l.Nodes[0], l.Nodes[0].Path("data/events.jsonl")
	var saved []byte
	awaitSaved := func(event string) {
		lab.Eventually(t, moveLimit, "the file has the event "+event, func() (err error) {
			if saved, err = os.ReadFile(file); err == nil && !strings.Contains(string(saved), `"event":"`+event+`"`) {
				err = fmt.Errorf("it has %s", saved)
			}
			return err
		})
	}
	awaitSaved("lease") // what an agent finds before that is no event
	setOK(t, false, n)
	awaitSaved("sick")
	require.NoError(t, n.Kill())
	if log := n.Log(); !strings.Contains(log, `msg="n1 is the leader" event=leader node=n1`) {
		t.Errorf("the log has no event in words:\n%s", log)
	}
	setOK(t, true, n)
	require.NoError(t, os.WriteFile(file, append(saved, `{"seq":99,"ti`...), 0o600))
	require.NoError(t, n.Start())
	// The fault is both an event and a warning, and the history tells the one that came first.
	want := regexp.MustCompile(`(?s)^[0-9-]+ [0-9:.]+  the agent of n1 started.* (n1:? cannot serve web: ).*the agent of n1 started.* n1 is up`)
	var history string
	lab.Eventually(t, moveLimit, "the history has both runs", func() error {
		r, err := n.Run("events", "--since", "12h")
		history = r.Stdout
		if err == nil && (r.Code != 0 || !want.MatchString(r.Stdout)) {
			err = fmt.Errorf("status %d: %s%s", r.Code, r.Stdout, r.Stderr)
		}
		return err
	})
	homePageHas(t, l, n, want.FindStringSubmatch(history)[1])

	events := listen(t, n, "--since", "12h", "--follow")
	awaitEvents(t, events, "sick n1 web")
	command(t, n, "reload")
	awaitEvents(t, events, "reload n1")
	for all, i := events(), 1; i < len(all); i++ {
		if all[i].Event != "start" && all[i].Seq != all[i-1].Seq+1 {
			t.Errorf("event %d follows event %d", all[i].Seq, all[i-1].Seq)
		}
	}
}

// connectionRates are the new connections per second of the first service by node, as `earshot status --json` has them.
func connectionRates(n *lab.Node) (map[string]float64, error) {
	out, err := n.Command("status", "--json")
	if err != nil {
		return nil, err
	}
	var s struct {
		Services []struct {
			Nodes []struct {
				Name    string
				Traffic struct {
					Connections float64 `json:"connections_per_second"`
				}
			}
		}
	}
	if err := json.Unmarshal([]byte(out), &s); err != nil || len(s.Services) == 0 {
		return nil, fmt.Errorf("no service in %s: %w", out, err)
	}
	rates := map[string]float64{}
	for _, share := range s.Services[0].Nodes {
		rates[share.Name] = share.Traffic.Connections
	}
	return rates, nil
}

// Status, page and metrics show the traffic. A restarted agent does not take the old counts for new traffic.
func TestTrafficIsShown(t *testing.T) {
	t.Parallel()
	l := watchedCluster(t, 2)
	startAgents(t, l)
	n1, n2 := l.Nodes[0], l.Nodes[1]
	run := generate(t, l, load.Plan{Kind: load.HTTP, Target: newConnections(l).Target, Sources: l.Clients[0].SourceList(100), Rate: 50})
	lab.Eventually(t, moveLimit, "both nodes have new connections", func() error {
		rates, err := connectionRates(n1)
		if err == nil && (rates["n1"] == 0 || rates["n2"] == 0) {
			err = fmt.Errorf("rates %v", rates)
		}
		return err
	})
	homePageHas(t, l, n2, "bit/s</td>")
	finish(t, "clients", run)
	for _, name := range []string{`connections_total{`, `packets_total{direction="in",`, `bytes_total{direction="out",`} {
		lab.Eventually(t, moveLimit, "the metrics count "+name, func() error {
			_, text, err := get(t.Context(), l.Clients[0].Namespace, "http://"+n2.Port.Addr.String()+":7441/metrics")
			if err == nil && !regexp.MustCompile(regexp.QuoteMeta("earshot_"+name+`service="web"} `)+"[1-9]").MatchString(text) {
				err = fmt.Errorf("they are %s", text)
			}
			return err
		})
	}
	require.NoError(t, n2.Stop())
	require.NoError(t, n2.Start())
	pageHas(t, l, n2, "/metrics", http.StatusOK, `earshot_connections_total{service="web"} 0`+"\n")
}

// After a failover the page shows the event, and that the others have the failed node's traffic.
// With EARSHOT_SCREENSHOT, it saves a picture of that page to the named file.
func TestThePageShowsAFailover(t *testing.T) {
	longTest(t)
	takePlaces(t, heavyLab)
	l := watchedCluster(t, 3)
	for _, n := range l.Nodes {
		service := n.Config.Services["web"]
		service.QuorumLoss = "last_node" // as after init, because the picture stands in the README
		n.Config.Services["web"] = service
	}
	b := startBrowser(t, l.Clients[0])
	startAgents(t, l)
	n1, n3 := l.Nodes[0], l.Nodes[2]
	plan := newConnections(l)
	plan.Rate = 300
	run := generate(t, l, plan)
	b.call("Page.navigate", map[string]any{"url": "http://" + n1.Port.Addr.String() + ":7441/"})
	// shows waits until the table has rates in which each of some nodes has an equal part, and the others none.
	shows := func(serving ...string) {
		t.Helper()
		lab.Eventually(t, time.Minute, fmt.Sprint("the page shows the traffic on ", serving), func() error {
			text := b.eval(`JSON.stringify(Object.fromEntries([...document.querySelectorAll('.shares tbody tr:not(.note)')].map(r => [r.cells[0].innerText.trim(), +r.cells[3].innerText || 0])))`)
			var rates map[string]float64
			if err := json.Unmarshal([]byte(text), &rates); err != nil || len(rates) != 3 {
				return fmt.Errorf("rates %s: %w", text, err)
			}
			// On a busy machine the clients fall behind their plan.
			total := rates["n1"] + rates["n2"] + rates["n3"]
			if total < 10 || total > 1.2*float64(plan.Rate) {
				return fmt.Errorf("rates %s", text)
			}
			each := total / float64(len(serving))
			for node, rate := range rates {
				if has := slices.Contains(serving, node); has && (rate < 0.7*each || rate > 1.3*each) || !has && rate != 0 {
					return fmt.Errorf("rates %s", text)
				}
			}
			return nil
		})
	}
	// band is the height of n3's area at each point of the chart. It lies behind that of n2.
	band := func(what string, wanted func(heights []int) bool) {
		t.Helper()
		lab.Eventually(t, 2*time.Minute, what, func() error {
			text := b.eval(`{ const [n3, n2] = [...document.querySelectorAll('polygon')].map(p => [...p.points].slice(2));
				JSON.stringify(n2 && document.querySelector('polygon').textContent == 'n3' ? n3.map((p, i) => n2[i].y - p.y) : []) }`)
			var heights []int
			if err := json.Unmarshal([]byte(text), &heights); err != nil || !wanted(heights) {
				return fmt.Errorf("heights %s: %w", text, err)
			}
			return nil
		})
	}
	picture, points := os.Getenv("EARSHOT_SCREENSHOT"), 2
	if picture != "" {
		points = 11 // enough to fill the chart
	}
	shows("n1", "n2", "n3")
	band("the chart has n3's traffic", func(h []int) bool { return len(h) > points+2 && slices.Min(h[len(h)-points:]) > 0 })
	require.NoError(t, n3.Kill())
	b.await("n3 is down: it stopped responding")
	b.await("of the clients moved from n3 to n")
	shows("n1", "n2")
	band("n3's traffic ends in the chart", func(h []int) bool { return len(h) > points && slices.Max(h) > 0 && slices.Max(h[len(h)-points:]) == 0 })
	if picture != "" {
		b.screenshot(picture)
	}
	b.phone()
	finish(t, "clients", run)
}

// screenshot saves the whole page as a PNG.
func (b *browser) screenshot(file string) {
	b.t.Helper()
	b.call("Emulation.setScrollbarsHidden", map[string]any{"hidden": true})
	b.call("Emulation.setDeviceMetricsOverride", map[string]any{"width": 900, "height": 600, "deviceScaleFactor": 1, "mobile": false})
	var shot struct{ Data string }
	require.NoError(b.t, json.Unmarshal(b.call("Page.captureScreenshot", map[string]any{"captureBeyondViewport": true}), &shot))
	data, err := base64.StdEncoding.DecodeString(shot.Data)
	if err == nil {
		err = os.WriteFile(file, data, 0o644)
	}
	require.NoError(b.t, err)
}
