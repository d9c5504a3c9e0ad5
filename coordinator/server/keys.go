package server

import (
	"context"
	"errors"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/raftstore"
)

var errNoKeys = errors.New("this agent has no cluster key")

// showKey gives the key to a program on this machine.
func (s *Server) showKey(ctx context.Context, _ struct{}) (api.ClusterKey, error) {
	if s.Keys == nil {
		return api.ClusterKey{}, errNoKeys
	}
	key := s.Keys.Current()
	s.Log.Info("giving the cluster key to a local program", append(caller(ctx), "key_id", key.ID())...)
	return api.ClusterKey{ID: key.ID(), Key: key.Text()}, nil
}

// keyState asks all members for their keys.
func (s *Server) keyState(ctx context.Context, _ struct{}) (api.KeyState, error) {
	if s.Keys == nil {
		return api.KeyState{}, errNoKeys
	}
	s.catchUp(ctx)
	var state api.KeyState
	id, err := s.Keys.Settled(ctx)
	if err != nil {
		state.Waits = err.Error()
		state.Rotating = errors.Is(err, raftstore.ErrRotating)
		return state, nil
	}
	state.ID = id
	return state, nil
}

// rotateKey begins a rotation.
func (s *Server) rotateKey(ctx context.Context, _ struct{}) (api.Rotation, error) {
	if s.Keys == nil {
		return api.Rotation{}, errNoKeys
	}
	if err := errors.Join(s.changeable(ctx), stillWanted(ctx)); err != nil {
		return api.Rotation{}, err
	}
	began := time.Now()
	replaces, err := s.Keys.Rotate(ctx)
	for err != nil && time.Since(began) < rotationTimeout(err) && protocol.Pause(ctx, s.Timing.Renew) {
		replaces, err = s.Keys.Rotate(ctx)
	}
	if err == nil {
		return api.Rotation{Replaces: replaces}, nil
	}
	refusal := &api.RemoteError{Message: "cannot rotate the key: " + err.Error(), Hint: "try again when `earshot status` shows no warning"}
	if errors.Is(err, raftstore.ErrMemberMissing) {
		refusal.Hint = "a new key would lock it out: start its agent, or run `earshot forget NODE` if it is permanently lost"
	}
	return api.Rotation{}, refusal
}

// rotationTimeout is how long a reason against a rotation must last before the command is refused. An
// election or a join ends by itself, and a member may be restarting.
func rotationTimeout(err error) time.Duration {
	if errors.Is(err, raftstore.ErrMemberMissing) {
		return 2 * time.Second
	}
	return commandTimeout
}

// caller returns log fields for the process at the other end of the control socket, if it is known.
func caller(ctx context.Context) (fields []any) {
	conn, ok := ctx.Value(connKey{}).(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return nil
	}
	_ = raw.Control(func(fd uintptr) { // it fails if the caller is gone
		if who, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
			fields = []any{"uid", who.Uid, "pid", who.Pid}
		}
	})
	return fields
}
