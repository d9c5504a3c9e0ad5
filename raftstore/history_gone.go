package raftstore

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"sync"

	"earshot/internal/jsonhttp"
	"earshot/raftstore/transport"
)

// A clone, or a node with a history that has lost, may have drawn the clients of a unicast address to its MAC.
// So it tells the others when it has stopped serving, and they announce their addresses again (rule U6).

const pathGone = "/form/gone"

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

func (s *Store) tellGone(ctx context.Context, winner string) {
	ctx, cancel := context.WithTimeout(ctx, transport.DialTimeout(s.options.Lease))
	defer cancel()
	original, _ := s.past.original.Load().(string) // only a clone has one
	var telling sync.WaitGroup
	for _, address := range distinctOthers(s.addr(), slices.Concat(s.members(), []string{winner, original})) {
		telling.Go(func() { _ = s.post(ctx, address, pathGone, struct{}{}, &struct{}{}) }) // announcements repeat anyway
	}
	telling.Wait()
}

func (s *Store) serveGone(w http.ResponseWriter, _ *http.Request) {
	agent, announces := s.agent.(announcer)
	if announces {
		agent.AnnounceAgain()
	}
	jsonhttp.Respond(w, http.StatusOK, struct{}{})
}
