package server

import (
	"context"
	"fmt"
	"time"

	"earshot/raftstore/cluster"
)

const (
	pathDoubts = "/v1/doubts"
	// doubtsTime is how long a node's checks may take for one attempt, after the end of the running one.
	doubtsTime = time.Minute
)

// askDoubts has a node run its health checks at once. See [api.Client.Doubts].
func (s *Server) askDoubts(ctx context.Context, node string) (doubts map[string]string, err error) {
	n, member := s.Store.State().Nodes[node]
	switch {
	case node == s.Node:
		return s.doubts(ctx, struct{}{})
	case !member:
		return nil, fmt.Errorf("%w %.255q", cluster.ErrUnknownNode, node)
	}
	err = s.Peers.Call(ctx, n.Listen, pathDoubts, struct{}{}, &doubts)
	return doubts, err
}

func (s *Server) doubts(ctx context.Context, _ struct{}) (map[string]string, error) {
	ctx, cancel := context.WithTimeout(ctx, doubtsTime)
	defer cancel()
	return s.Ready.Doubts(ctx), nil
}
