package raftstore

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/raftstore/transport"
)

// playRelease has a stopped node reply as the agent of a release does. It counts the requests outside /form/.
func playRelease(t *testing.T, n *node, isPrevious bool) (signsOfLife *atomic.Int64) {
	t.Helper()
	s, err := Open(n.options)
	require.NoError(t, err)
	info := s.ownInfo()
	info.RunsBeside = ""
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+pathHello, func(w http.ResponseWriter, _ *http.Request) { transport.RespondJSON(w, http.StatusOK, info) })
	if isPrevious {
		mux.HandleFunc("POST "+pathOfPreviousRelease, func(http.ResponseWriter, *http.Request) { t.Error("the question has an effect") })
	}
	signsOfLife = new(atomic.Int64)
	ended := make(chan error)
	go func() {
		ended <- s.network.Run(t.Context(), http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if !strings.HasPrefix(r.URL.Path, "/form/") {
				signsOfLife.Add(1)
			}
			mux.ServeHTTP(w, r)
		}))
	}()
	t.Cleanup(func() {
		assert.NoError(t, <-ended)
		assert.NoError(t, s.disk.db.Close())
	})
	return signsOfLife
}

func TestAnUpgradeIsRefusedOnlyBesideARunningOlderAgent(t *testing.T) {
	for name, c := range map[string]struct {
		peer               func(*testing.T, *node)
		ranBefore, refused bool
	}{
		"an older release runs":      {peer: func(t *testing.T, n *node) { playRelease(t, n, false) }, refused: true},
		"the previous release runs":  {peer: func(t *testing.T, n *node) { playRelease(t, n, true) }},
		"this version runs":          {peer: func(_ *testing.T, n *node) { n.start() }},
		"all are stopped":            {peer: func(*testing.T, *node) {}},
		"an old node has come later": {peer: func(t *testing.T, n *node) { playRelease(t, n, false) }, ranBefore: true},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(t *testing.T) {
				nodes := usualCluster(t, 3)
				stopAll(nodes)
				own, peer := nodes[0].options, nodes[2]
				if !c.ranBefore {
					require.NoError(t, os.Remove(filepath.Join(own.DataDir, upgradedFile)))
				}
				c.peer(t, peer)
				before := readFile(t, filepath.Join(own.DataDir, "raft.db"))

				err := CheckUpgrade(t.Context(), own)
				if c.refused {
					require.ErrorIs(t, err, ErrSkipsRelease)
					assert.True(t, strings.HasSuffix(err.Error(), "runs on "+peer.options.Name), "%v", err)
				} else {
					require.NoError(t, err)
				}
				assert.Equal(t, before, readFile(t, filepath.Join(own.DataDir, "raft.db")), "raft.db")
				assert.Equal(t, c.ranBefore, isUpgraded(own.DataDir))
			})
		})
	}
}

func TestANewNodeDoesNotJoinAnOlderRelease(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		old := usualCluster(t, 1)[0]
		old.stop()
		playRelease(t, old, false)
		newNode(t, old.options.Key, "new", freeAddress(t), old.options.Listen).start().endsWith(ErrSkipsRelease)
	})
}

// One of two nodes would not take over from a peer that keeps asking.
func TestANodeThatWaitsToJoinAsksForTheReleaseOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		previous := usualCluster(t, 1)[0]
		previous.stop()
		signsOfLife := playRelease(t, previous, true)
		newNode(t, previous.options.Key, "new", freeAddress(t), previous.options.Listen).start()
		time.Sleep(time.Minute)
		assert.EqualValues(t, 1, signsOfLife.Load())
	})
}
