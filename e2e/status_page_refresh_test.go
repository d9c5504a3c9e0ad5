package e2e

import (
	"fmt"
	"testing"

	"earshot/e2e/lab"
)

// However often the reader returns to the tab, the page keeps one refresh timer.
func TestThePageKeepsOneRefreshTimer(t *testing.T) {
	t.Parallel()
	takePlaces(t, heavyLab)
	l := watchedCluster(t, 1)
	b := startBrowser(t, l.Clients[0])
	startAgents(t, l)
	// Timers are recorded and never run, so the test does not depend on time.
	b.call("Page.enable", nil)
	b.call("Page.addScriptToEvaluateOnNewDocument", map[string]any{"source": `
		window.timers = new Set();
		window.started = 0;
		window.setTimeout = () => { timers.add(++started); return started; };
		window.clearTimeout = id => timers.delete(id);
		Object.defineProperty(document, 'hidden', {value: false});`})
	b.call("Page.navigate", map[string]any{"url": "http://" + l.Nodes[0].Port.Addr.String() + ":7441/"})
	for refreshes := 1; refreshes <= 5; refreshes++ {
		lab.Eventually(t, moveLimit, "one timer waits after a refresh", func() error {
			if got, want := b.eval("window.started + ' ' + window.timers?.size"), fmt.Sprint(refreshes, " 1"); got != want {
				return fmt.Errorf("started and pending timers: %s, want %s", got, want)
			}
			return nil
		})
		b.eval("for (const _ of [1, 2]) document.dispatchEvent(new Event('visibilitychange'))")
	}
}
