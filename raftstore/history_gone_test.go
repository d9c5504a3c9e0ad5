package raftstore

import (
	"net/http"
	"testing"

	"github.com/hashicorp/raft"
)

func TestACloneEndsItsLeaseP40(t *testing.T) {
	inMeeting(t, "its original runs at the old address", nil, func(m *meeting) {
		m.peer.ServerID = "a"
		m.write(raft.Log{Type: raft.LogConfiguration, Data: raft.EncodeConfiguration(onlyServer("a", "b"))})
		err := m.resume(m.t.Context())
		m.wantError(m.endIfCopied(err), nil)
		m.wantEnd(ErrCopied)
		m.running = nil // so it knows no member
		m.notifyGone(m.t.Context(), "")
		m.want("the original is told", m.requests[len(m.requests)-1], "gone")
	})
	inMeeting(t, "another error ends no history", nil, func(m *meeting) {
		m.wantError(m.endIfCopied(errMedium), errMedium)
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
			m.want("status", m.serve(pathGone, struct{}{}), http.StatusOK)
		})
	}
	if agent.announced != 1 {
		t.Errorf("%d announcements, want 1", agent.announced)
	}
}
