package raftstore

import (
	"context"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"earshot/internal/testenv"
	"earshot/raftstore/cluster"
)

// A partner is node b of a lone voter. It counts all requests.
type partner struct {
	joins    refusingPeer
	log      scriptedPeer
	requests atomic.Int32
}

func (p *partner) RoundTrip(q *http.Request) (*http.Response, error) {
	p.requests.Add(1)
	if q.URL.Path == pathLog {
		return p.log.RoundTrip(q)
	}
	return p.joins.RoundTrip(q)
}

// leadBeside makes the voter the leader, with the only vote. Its partner answers a join with the refusal.
func (v *loneVoter) leadBeside(refusal error) *partner {
	p := &partner{joins: refusingPeer{refusal: refusal, index: recoveryGap}}
	v.network, v.client = p.joins, &http.Client{Transport: p}
	v.options.Name, v.options.Lease = "a", testLease
	v.disk.rec = record{ServerID: "observer", Joined: true}
	v.raftSees("", raft.Server{ID: "observer", Address: "a"}, raft.Server{ID: "b", Address: "b", Suffrage: raft.Nonvoter})
	testenv.Eventually(v.t, "the lead", func() bool { return v.raft().State() == raft.Leader })
	v.leads.Store(&cluster.Leadership{Self: true, Term: v.raft().CurrentTerm()})
	p.log.ServerID, p.log.Servers = "b", v.raft().GetConfiguration().Configuration()
	return p
}

func TestTheOnlyVoterAsksBeforeItsFirstGrantI1(t *testing.T) {
	confirm := func(v *loneVoter) error {
		ctx, cancel := context.WithTimeout(v.t.Context(), time.Minute)
		defer cancel()
		return v.ConfirmVote(ctx)
	}
	asVoter(t, "all is well", func(v *loneVoter) {
		p := v.leadBeside(cluster.ErrNotLeader)
		for range 2 {
			v.wantError(confirm(v), nil)
			v.want("requests, for the log and for a join", p.requests.Load(), int32(2))
		}
	})
	asVoter(t, "its disk was rolled back", func(v *loneVoter) {
		v.leadBeside(cluster.ErrNotLeader).log.Entries = []entrySum{{Index: 3, Term: 1}}
		v.wantError(confirm(v), context.DeadlineExceeded)
	})
	asVoter(t, "it is forgotten", func(v *loneVoter) {
		v.leadBeside(ErrForgotten)
		v.wantError(confirm(v), ErrForgotten)
		v.wantError(v.confirmVoteLater(v.t.Context()), nil) // b is not dead
	})
	asVoter(t, "a silent node does not undo a refusal", func(v *loneVoter) {
		p := v.leadBeside(ErrForgotten)
		v.State().Nodes["c"] = cluster.Node{Name: "c", Listen: "silent"}
		v.client.Transport = besideSilence{p}
		v.wantError(confirm(v), ErrForgotten)
	})
	asVoter(t, "it does not lead", func(v *loneVoter) {
		v.leadBeside(ErrForgotten)
		v.leads.Store(nil)
		v.wantError(confirm(v), nil)
	})
	asVoter(t, "another server has the vote", func(v *loneVoter) {
		v.leadBeside(ErrForgotten)
		v.disk.rec.ServerID = "b"
		v.wantError(confirm(v), nil)
	})
}

// besideSilence lets requests to the address "silent" time out.
type besideSilence struct{ http.RoundTripper }

func (b besideSilence) RoundTrip(q *http.Request) (*http.Response, error) {
	if q.URL.Host != "silent" {
		return b.RoundTripper.RoundTrip(q)
	}
	<-q.Context().Done()
	return nil, errSilent
}
