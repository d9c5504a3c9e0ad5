package raftstore

import (
	"net/http"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestACloneEndsItsLeaseP40(t *testing.T) {
	inComparison(t, "its original runs at the old address", nil, func(f *compareFixture) {
		f.peer.ServerID = "a"
		f.write(raft.Log{Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(onlyServer("a", "b"))})
		err := f.resume(f.t.Context())
		require.NoError(f.t, f.endIfCopied(err))
		f.assertEnding(ErrCopied)
		f.running = nil // so it knows no member
		f.notifyGone(f.t.Context(), "")
		assert.Equal(f.t, "gone", f.requests[len(f.requests)-1], "the original is told")
	})
	inComparison(t, "another error ends no history", nil, func(f *compareFixture) {
		require.ErrorIs(f.t, f.endIfCopied(errMedium), errMedium)
		f.assertEnding(nil)
	})
}

// An announcingCoordinator counts the calls of AnnounceAgain.
type announcingCoordinator struct {
	Coordinator
	announced int
}

func (c *announcingCoordinator) AnnounceAgain() { c.announced++ }

func TestANodeAnnouncesWhenALoserHasGoneP41U6(t *testing.T) {
	agent := &announcingCoordinator{}
	for name, a := range map[string]Coordinator{"with an agent": agent, "without one": nil} {
		inComparison(t, name, nil, func(f *compareFixture) {
			f.agent = a
			assert.Equal(f.t, http.StatusOK, f.serve(pathGone, struct{}{}), "status")
		})
	}
	assert.Equal(t, 1, agent.announced, "announcements")
}
