package coordinator

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/plan"
	"earshot/raftstore/cluster"
)

// upgraded runs node a with the services of a file. The test fails if it writes a format that the release before the
// upgrade does not read.
func upgraded(t *testing.T, f *reloadFixture, releaseReads int, file ...cluster.Definition) *coordtest.Store {
	for _, node := range f.State.NodeNames() {
		join := cluster.Join{Name: node, ServerID: "id-" + node, Weight: 1, Reads: cluster.CommandFormat}
		f.Must(cluster.Command{Join: &join})
	}
	f.Formed()
	store := coordtest.NewLeader(f.History)
	store.OnPropose = func(c cluster.Command) {
		if c.Format() > releaseReads {
			text, _ := c.Encode()
			t.Errorf("the log has %s", text)
		}
	}
	cfg := f.cfg
	cfg.Services = file
	f.Coordinator = New(cfg, store, &coordtest.ModelKernel{}, coordtest.NoPeers{}, slog.New(slog.DiscardHandler))
	f.run(t)
	time.Sleep(2 * time.Second)
	return store
}

func TestServicesOfAFileRaiseNoFormatAtAStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		plain := coordtest.Definition("admin", 4) // before web by name
		plain.QuorumLoss = ""
		newer := coordtest.Definition("mail", 4)
		newer.Grace = time.Second
		names := upgraded(t, newReloadFixture(t), 4, plain, newer).State().ServiceNames()
		assert.Equal(t, []string{"admin", "web"}, names, "the services")
	})
}

func TestTheLastTwoNodesAreAPairOnlyIfTheFormatHasPairsS23(t *testing.T) {
	for reads, grace := range map[int]time.Duration{9: 0, 10: time.Second} {
		synctest.Test(t, func(t *testing.T) {
			f := newReloadFixture(t)
			f.Change("web", func(d *cluster.Definition) {
				d.QuorumLoss = cluster.QuorumLossSurvive
				d.Grace = grace
			})
			f.Join("b", 1)
			f.Join("c", 1)
			f.Die("c")
			pair := upgraded(t, f, reads).State().Pair
			assert.Equal(t, grace > 0, pair.On(), "with a grace of %v, the pair is %+v", grace, pair)
		})
	}
}

func TestARoleWithoutRoleByRaisesNoFormat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newReloadFixture(t)
		f.Change("web", func(d *cluster.Definition) {
			d.Active = cluster.ActiveOne
			*d = d.Settled()
		})
		f.Join("b", 1)
		macs := map[string]map[string]string{
			"a": {"192.0.2.20": "02:00:00:00:00:0a"},
			"b": {"192.0.2.20": "02:00:00:00:00:0b"},
		}
		f.Must(cluster.Command{SetMACs: &cluster.SetMACs{Nodes: macs}})
		f.Pin("0", "b")
		// The leader would refuse the command, and the claim would never end.
		if c, needed := plan.EnterRoles(f.State.WithFailed("b"), "a", []string{"web"}); needed {
			t.Errorf("a claim needs %+v", c.SetRole)
		}
		f.Die("b")
		store := upgraded(t, f, 9)
		request := strings.NewReader(`{"service": "web", "buckets": "0", "node": "a"}`)
		answer := httptest.NewRecorder()
		f.server.ControlAPI().ServeHTTP(answer, httptest.NewRequest(http.MethodPost, "/v1/move/force", request))
		if store.State().Services["web"].Map.At(0).Pin != "a" {
			t.Errorf("move --force: %s", answer.Body)
		}
	})
}
