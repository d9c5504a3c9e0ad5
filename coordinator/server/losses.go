package server

import (
	"context"
	"fmt"

	"earshot/coordinator/api"
	"earshot/raftstore/cluster"
)

// pathClearLosses is for `earshot status --seen`.
const pathClearLosses = "/v1/clear-losses"

// seen has a node drop its warning of the changes that were lost with an ended history (P41). Without a node, it ends
// the warnings of fallbacks (U13).
func (s *Server) seen(ctx context.Context, r api.SeenRequest) (struct{}, error) {
	if r.Node == "" {
		s.MACWatch.Fallbacks.Clear()
		return struct{}{}, nil
	}
	if r.Node == s.Node {
		return s.clearLosses(ctx, struct{}{})
	}
	n, known := s.Store.Newest().Nodes[r.Node]
	if !known {
		return struct{}{}, fmt.Errorf("%w %.20q", cluster.ErrUnknownNode, r.Node)
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	err := s.Peers.Call(ctx, n.Listen, pathClearLosses, struct{}{}, &struct{}{})
	if err != nil {
		return struct{}{}, &api.RemoteError{Message: fmt.Sprintf("%s keeps its warning: %v", r.Node, err), Hint: "run the command on " + r.Node}
	}
	return struct{}{}, nil
}

func (s *Server) clearLosses(context.Context, struct{}) (struct{}, error) {
	err := s.Store.ClearLosses()
	if err == nil {
		s.Holder.RenewNow() // the leader has the warnings of the last renewal
	}
	return struct{}{}, err
}
