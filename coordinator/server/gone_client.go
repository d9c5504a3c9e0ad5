package server

import (
	"context"
	"errors"
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// ErrClientGone: nobody waits for the answer to a command.
var ErrClientGone = errors.New("the command was given up before the agent read it")

type connKey struct{}

// WithConn has a request's context know its connection. It is the server's ConnContext.
func WithConn(ctx context.Context, conn net.Conn) context.Context {
	return context.WithValue(ctx, connKey{}, conn)
}

// stillWanted returns an error if the program that gave a command has ended. An agent that stood
// still reads such a command when it wakes up, and the operator may have done something else meanwhile.
func stillWanted(ctx context.Context) error {
	conn, ok := ctx.Value(connKey{}).(syscall.Conn)
	if !ok {
		return nil
	}
	raw, err := conn.SyscallConn()
	if err != nil {
		return ErrClientGone
	}
	gone := false
	err = raw.Control(func(fd uintptr) {
		poll := []unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
		_, err := unix.Poll(poll, 0)
		gone = err == nil && poll[0].Revents != 0
	})
	if gone || err != nil {
		return ErrClientGone
	}
	return nil
}
