package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"
	"time"

	"earshot/cmd/earshot/hint"
	"earshot/coordinator/api"
)

// answerLimit is how long an agent may take to answer. It waits up to 5 s for a leader, and NRPE kills a plugin after 10 s.
const answerLimit = 8 * time.Second

// errNoAnswer: an agent has the socket, but is stopped or hangs.
var errNoAnswer = hint.Add(fmt.Errorf("the agent does not answer within %v", answerLimit),
	"`systemctl status earshot` shows its state, and `systemctl restart earshot` ends a hang")

// isSilence reports that the time is up, or that the socket's queue is full of requests that nobody has read.
func isSilence(err error) bool {
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) || errors.Is(err, syscall.EAGAIN)
}

// askStatus is the status within answerLimit.
func askStatus(ctx context.Context, c *api.Client) (api.Status, error) {
	ctx, cancel := context.WithTimeout(ctx, answerLimit)
	defer cancel()
	s, err := c.Status(ctx)
	if isSilence(err) {
		return s, errNoAnswer
	}
	return s, err
}

// checkAnswers refuses an agent that is stopped or hangs. A limit on the command's own request would not do: some take
// long, and the agent would carry out a change when it wakes up. Any other fault is left to the command.
func checkAnswers(socket string) error {
	if isSilence(askNothing(socket)) {
		return errNoAnswer
	}
	return nil
}

// askNothing asks for a path that no agent has, so that the answer waits for nothing.
func askNothing(socket string) error {
	conn, err := net.Dial("unix", socket)
	if err != nil {
		return err
	}
	defer conn.Close()
	err = conn.SetDeadline(time.Now().Add(answerLimit))
	if err != nil {
		return err
	}
	_, err = io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n")
	if err != nil {
		return err
	}
	_, err = io.Copy(io.Discard, conn)
	return err
}
