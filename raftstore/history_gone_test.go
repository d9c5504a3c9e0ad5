package raftstore

import (
	"net/http/httptest"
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
	var s Store
	s.serveGone(httptest.NewRecorder(), nil) // it works without an agent, too
	agent := &announcingAgent{}
	s.agent = agent
	s.serveGone(httptest.NewRecorder(), nil)
	if agent.announced != 1 {
		t.Errorf("%d announcements, want 1", agent.announced)
	}
}
