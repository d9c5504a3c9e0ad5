package raftstore

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"

	"earshot/raftstore/transport"
)

// A clone, or a node with a history that has lost, may have drawn the clients of a unicast address to its MAC. So it
// notifies its peers when it has stopped serving, and they announce their addresses again (rule U6).

const pathGone = "/form/gone"

// A goneRequest has a loss if the sender may not join the receiver's history.
type goneRequest struct {
	Loss *Loss `json:"loss,omitempty"`
}

// An announcer is a Coordinator that has addresses.
type announcer interface{ AnnounceAgain() }

// endIfCopied has a clone end as a lost history does, because it may serve by a claim. It returns all other errors.
func (s *Store) endIfCopied(err error) error {
	if !errors.Is(err, ErrCopied) {
		return err
	}
	_ = s.end(ending{err: err}) // Run returns it
	return nil
}

// announceEnd notifies the other nodes that this node's history has ended. Raft still runs then. It returns what is
// lost, or nil.
func (s *Store) announceEnd(ctx context.Context, e ending) *Loss {
	var notifying sync.WaitGroup
	defer notifying.Wait()
	notifying.Go(func() { s.notifyGone(ctx, e.at) })
	if e.at != "" {
		notifying.Go(func() { s.notifyMembers(ctx, e.at) })
	}
	loss := s.lossBy(ctx, e)
	if loss != nil && e.isRefusal() {
		s.handOver(ctx, e.at, loss)
	}
	return loss
}

// handOver leaves a loss with the winner, because no status will show this node again.
func (s *Store) handOver(ctx context.Context, winner string, loss *Loss) {
	s.log.Warn("this node had services that its cluster lacks", "lost", inWords(loss.Changes))
	err := s.post(ctx, winner, pathGone, goneRequest{Loss: loss}, &struct{}{})
	if err != nil {
		s.log.Error("cannot tell the cluster of these services", "listen", winner, "error", err)
	}
}

func (s *Store) notifyGone(ctx context.Context, winner string) {
	ctx, cancel := context.WithTimeout(ctx, transport.DialTimeout(s.options.Lease))
	defer cancel()
	original, _ := s.histories.original.Load().(string) // only a clone has one
	var notifying sync.WaitGroup
	for _, address := range distinctOthers(s.addr(), slices.Concat(s.members(), []string{winner, original})) {
		notifying.Go(func() { _ = s.post(ctx, address, pathGone, goneRequest{}, &struct{}{}) }) // announcements repeat anyway
	}
	notifying.Wait()
}

func (s *Store) serveGone(w http.ResponseWriter, r *http.Request) {
	agent, announces := s.agent.(announcer)
	if announces {
		agent.AnnounceAgain()
	}
	if err := s.noteReportedLoss(w, r); err != nil {
		transport.RespondJSON(w, http.StatusConflict, toRefusal(err))
		return
	}
	transport.RespondJSON(w, http.StatusOK, struct{}{})
}

func (s *Store) noteReportedLoss(w http.ResponseWriter, r *http.Request) error {
	var q goneRequest
	if err := transport.ReadJSONRequest(w, r, &q); err != nil {
		return err
	}
	return s.noteLoss(q.Loss)
}
