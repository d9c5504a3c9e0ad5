package raftstore

import (
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"log/slog"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

const (
	// retryPause is the pause of a node that is no member, or that the cluster does not know.
	retryPause = 100 * time.Millisecond
	// A node asks quickJoins members at once, and each further one after joinPace. Without a leader all nodes ask
	// all members, and the TLS handshakes of a large cluster would leave no CPU time for the election.
	quickJoins = 5
	joinPace   = 500 * time.Millisecond
	// wrongKeyLimit is how long a node tries when all others have another key.
	wrongKeyLimit = 3 * time.Second
	// longestRestart is how long the cluster may wait for a node that restarts: a restart lease of
	// the usual length. A cluster that has just started may wait for ten leases.
	longestRestart = 12 * time.Second
)

// runMembership makes this node a member of the cluster and keeps it one. It returns an error when
// that has become impossible, and nil when the context ends.
func (s *Store) runMembership(ctx context.Context) error {
	var err error
	if s.logs.used.Load() { // it was a member before
		err = s.resume(ctx)
	} else {
		err = s.becomeMember(ctx)
	}
	if err != nil {
		return err
	}
	if s.options.JoinOnly && s.logs.used.Load() {
		_ = os.Remove(filepath.Join(s.options.DataDir, LeaveToForm)) // usually there is none
	}
	return s.stayMember(ctx)
}

// resume starts Raft, unless this machine is a clone: that would vote and lead in the name of its original.
func (s *Store) resume(ctx context.Context) error {
	servers, _ := s.disk.lastServers()
	err := s.checkOriginal(ctx, servers)
	if err != nil {
		return err
	}
	return s.startRaft()
}

// becomeMember creates the cluster or joins it. It returns when Raft runs, or the context ends.
func (s *Store) becomeMember(ctx context.Context) error {
	var wrongKey, refused stopwatch
	began, checked := time.Now(), map[string]bool{}
	for {
		v := s.askAll(ctx, s.formerMembers()...)
		// The log is in use if the reply to a join was lost, but not the join.
		if ctx.Err() != nil || s.logs.used.Load() {
			return nil
		}
		keyErr := v.wrongKeys()
		wrongKey.observe(keyErr != nil)
		if wrongKey.over(wrongKeyLimit) {
			return fmt.Errorf("find cluster: %w", keyErr)
		}
		// Each is asked once: one of two nodes takes any request for a sign of life, and would not take over.
		unchecked := slices.DeleteFunc(v.others(), func(n nodeInfo) bool { return checked[n.ServerID] })
		for _, n := range unchecked {
			checked[n.ServerID] = true
		}
		err := s.checkReleases(ctx, unchecked)
		if err != nil {
			return err
		}
		next := decide(v)
		if next.do == doBootstrap && s.awaitsCallers(v, began) {
			next = step{do: doListen}
		}
		switch next.do {
		case doListen:
			s.limit.Log(slog.LevelInfo, "listen", "peers names no other node: waiting a moment for a call from a former cluster")
		case doJoin:
			err := s.join(ctx, next.nodes)
			refused.observe(isRefusal(err))
			if err == nil || refused.over(s.refusalLimit(err)) {
				return err
			}
		case doStand:
			ballot := make([]byte, 16)
			rand.Read(ballot) // never fails
			err = s.writePromise(promise{ServerID: s.ServerID(), Listen: s.addr(), Ballot: hex.EncodeToString(ballot)})
		case doPromise:
			err = s.writePromise(next.promise)
		case doBootstrap:
			return s.bootstrap()
		case doQuit:
			return fmt.Errorf("%w: it is at %s", ErrCopied, next.nodes[0])
		case doGiveUp:
			return fmt.Errorf("%w: %s has no state", ErrNobodyToJoin, s.options.DataDir)
		case doWait:
			s.limit.Log(slog.LevelInfo, fmt.Sprint("wait ", next.nodes), "waiting for "+strings.Join(next.nodes, ", ")+" to form a cluster",
				"nodes", strings.Join(next.nodes, " "), "reason", next.why)
		}
		if err != nil {
			return err
		}
		select {
		case <-ctx.Done():
		case <-time.After(retryPause):
		}
	}
}

// askAll asks all nodes that the config and some more addresses lead to what they are.
func (s *Store) askAll(ctx context.Context, more ...string) survey {
	v := survey{self: s.ownInfo(), answers: map[string]nodeInfo{}, silent: map[string]error{}}
	v.self.Peers = slices.Concat(v.self.Peers, more)
	var mu sync.Mutex
	for todo := v.unasked(); len(todo) > 0 && ctx.Err() == nil; todo = v.unasked() {
		var group sync.WaitGroup
		for _, address := range todo {
			group.Go(func() {
				n, err := s.askNode(ctx, address)
				mu.Lock()
				defer mu.Unlock()
				if err != nil {
					v.silent[address] = err
				} else {
					v.answers[address] = n
				}
			})
		}
		group.Wait()
	}
	return v
}

// wrongKeys returns an error if there are other nodes and all of them have another key.
func (v survey) wrongKeys() error {
	if len(v.answers) > 0 {
		return nil
	}
	var last error
	for _, err := range v.silent {
		if !errors.Is(err, transport.ErrWrongKey) {
			return nil
		}
		last = err
	}
	return last
}

// writePromise writes a promise to the disk. From then on the other nodes see it.
func (s *Store) writePromise(p promise) error {
	if err := s.disk.update(func(r *record) { r.Promise = p }); err != nil {
		return fmt.Errorf("promise to %s: %w", p.Listen, err)
	}
	return nil
}

// bootstrap creates the cluster.
func (s *Store) bootstrap() error {
	s.stopRaft() // it may run because this node wanted to join a cluster that is gone
	if !s.logs.used.Load() {
		if err := s.disk.bootstrap(s.addr()); err != nil {
			return fmt.Errorf("create cluster: %w", err)
		}
		s.logs.used.Store(true)
		s.log.Info("created a cluster", "node", s.options.Name, "listen", s.addr())
	}
	return s.startRaft()
}

// join asks the given members, one after the other, to let this node in. Raft runs before that,
// because the leader counts on it at once.
func (s *Store) join(ctx context.Context, members []string) error {
	if err := s.startRaft(); err != nil {
		return err
	}
	r := s.ownJoin()
	var err error
	var unreachable []string
	for i, address := range members {
		if i >= quickJoins {
			select {
			case <-ctx.Done():
				return err
			case <-time.After(joinPace):
			}
		}
		err = s.sendJoin(ctx, address, r, false)
		if r.Resumed && isRefusal(err) && s.mayIgnoreRefusal(address) {
			err = errApart
		}
		s.refusal.Store(new(err)) // a copy: the next attempt writes err while others read this
		if err == nil || isRefusal(err) {
			return err
		}
		if isUnreachable(err) {
			unreachable = append(unreachable, address)
		}
	}
	if ctx.Err() == nil {
		s.logWaiting(members, unreachable, err)
	}
	return err
}

// isUnreachable reports whether a request has got no reply at all.
func isUnreachable(err error) bool {
	_, failed := errors.AsType[*url.Error](err)
	return failed && !errors.Is(err, transport.ErrWrongKey)
}

// logWaiting says why a join has failed. A member asks to join, too, whenever it has no leader. It names its missing
// peers instead.
func (s *Store) logWaiting(asked, unreachable []string, err error) {
	st := s.Newest()
	var missing []string
	for _, name := range st.NodeNames() {
		if slices.Contains(unreachable, st.Nodes[name].Listen) {
			missing = append(missing, name)
		}
	}
	_, isMember := st.Nodes[s.options.Name]
	switch {
	case !isMember:
		s.limit.Log(slog.LevelInfo, "join", "waiting to join the cluster", "nodes", strings.Join(asked, " "), "error", err)
	case len(missing) == 0:
		s.limit.Log(slog.LevelInfo, "rejoin", s.options.Name+" is waiting for the cluster's leader", "error", err)
	default:
		verb := " is"
		if len(missing) > 1 {
			verb = " are"
		}
		text := strings.Join(missing, ", ") + verb + " still unreachable"
		s.limit.Log(slog.LevelInfo, text, text)
	}
}

// ownJoin describes this node as it is now.
func (s *Store) ownJoin() joinRequest {
	rec := s.disk.record()
	return joinRequest{
		Name: rec.Name, ServerID: rec.ServerID, Listen: s.addr(), Weight: s.ownWeight(),
		Witness: s.options.Witness, Reads: cluster.NewestFormat, NoQueue: s.options.NoQueue, Lease: s.options.Lease,
		Resumed: rec.Joined,
	}
}

// isRefusal reports whether an error means that the cluster does not want this node.
func isRefusal(err error) bool {
	return slices.ContainsFunc([]error{
		ErrNameTaken, ErrReplaced, ErrForgotten, ErrKeyReplaced, ErrCopied, ErrOtherNode, ErrAddressTaken, cluster.ErrTooOld, cluster.ErrOldNode,
	}, func(refusal error) bool { return errors.Is(err, refusal) })
}

// refusalLimit is how long a refusal must last before the node gives up. A name or an address that looks taken may be
// this node's own from before its disk was wiped, until that lease ends. And a member that looks too old may have been
// upgraded, and report that soon.
func (s *Store) refusalLimit(err error) time.Duration {
	if errors.Is(err, ErrNameTaken) || errors.Is(err, ErrAddressTaken) || errors.Is(err, cluster.ErrOldNode) {
		return max(longestRestart, 12*s.options.Lease)
	}
	if errors.Is(err, ErrKeyReplaced) { // a node that joined during the rotation is about to get the new key
		return rotationPatience
	}
	if isForgottenOrReplaced(err) { // a comparison of the histories may have failed, or its reply was lost
		return checkPause
	}
	return 0
}

// stopwatch measures how long something has been the case.
type stopwatch struct{ since time.Time }

// observe starts the stopwatch when its condition begins to hold, and resets it when the condition ends.
func (w *stopwatch) observe(holds bool) {
	switch {
	case !holds:
		w.since = time.Time{}
	case w.since.IsZero():
		w.since = time.Now()
	}
}

// over reports whether the condition has held for at least limit.
func (w *stopwatch) over(limit time.Duration) bool {
	return !w.since.IsZero() && time.Since(w.since) >= limit
}
