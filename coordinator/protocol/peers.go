package protocol

import (
	"context"

	"earshot/internal/supervisor"
)

// Peers sends requests to other nodes' agents.
type Peers interface {
	// Call posts the request to the path at the node's address, and reads the answer.
	Call(ctx context.Context, addr, path string, request, answer any) error
}

// Reply is what one of several nodes answered, or why it did not.
type Reply[Answer any] struct {
	Node   string
	Answer Answer
	Err    error
}

// AskAll asks the nodes at the same time. It returns a reply for each of them, in their order,
// as soon as all have answered or ctx ends.
func AskAll[Answer any](ctx context.Context, nodes []string, ask func(node string) (Answer, error)) []Reply[Answer] {
	type numbered struct {
		i int
		Reply[Answer]
	}
	answers := make(chan numbered, len(nodes))
	replies := make([]Reply[Answer], len(nodes))
	for i, node := range nodes {
		replies[i] = Reply[Answer]{Node: node, Err: context.DeadlineExceeded}
		go func() {
			r := Reply[Answer]{Node: node, Err: supervisor.ErrPanic}
			_ = supervisor.Do("request to all nodes", func() { r.Answer, r.Err = ask(node) })
			answers <- numbered{i, r}
		}()
	}
	for range nodes {
		select {
		case a := <-answers:
			replies[a.i] = a.Reply
		case <-ctx.Done():
			return replies
		}
	}
	return replies
}
