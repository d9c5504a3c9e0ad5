package raftstore

import (
	"net/http"
	"testing"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestACloneEndsItsLeaseP40(t *testing.T) {
	inMeeting(t, "its original runs at the old address", nil, func(m *meeting) {
		m.peer.ServerID = "a"
		m.write(raft.Log{Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(onlyServer("a", "b"))})
		err := m.resume(m.t.Context())
		require.ErrorIs(m.t, m.endIfCopied(err), nil)
		m.wantEnd(ErrCopied)
		m.running = nil // so it knows no member
		m.notifyGone(m.t.Context(), "")
		assert.Equal(m.t, "gone", m.requests[len(m.requests)-1], "the original is told")
	})
	inMeeting(t, "another error ends no history", nil, func(m *meeting) {
		require.ErrorIs(m.t, m.endIfCopied(errMedium), errMedium)
		m.wantEnd(nil)
	})
}

type announcingAgent struct {
	Coordinator
	announced int
}

func (a *announcingAgent) AnnounceAgain() { a.announced++ }

func TestANodeAnnouncesWhenALoserHasGoneP41U6(t *testing.T) {
	agent := &announcingAgent{}
	for name, a := range map[string]Coordinator{"with an agent": agent, "without one": nil} {
		inMeeting(t, name, nil, func(m *meeting) {
			m.agent = a
			assert.Equal(m.t, http.StatusOK, m.serve(pathGone, struct{}{}), "status")
		})
	}
	if agent.announced != 1 {
		t.Errorf("%d announcements, want 1", agent.announced)
	}
}
