package server

import (
	"context"
	"fmt"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// A router that ignores gratuitous ARP goes on sending to a former entry node, which relays its frames. So a node
// that has drained may still be needed.

const (
	pathSenders = "/v1/senders"
	// sendersTime is how long a node listens for such frames.
	sendersTime = 2 * time.Second
)

// senderWatch is a Network that sees the frames to this node's own MAC.
type senderWatch interface {
	Senders(ctx context.Context, to []spec.Address) ([]spec.RelayUser, error)
}

// askSenders asks a node who sends to its own MAC.
func (s *Server) askSenders(ctx context.Context, r api.SendersRequest) (found []api.Sender, err error) {
	n, known := s.Store.State().Nodes[r.Node]
	switch {
	case !known:
		return nil, fmt.Errorf("%w %.40q", cluster.ErrUnknownNode, r.Node)
	case r.Node == s.Node:
		return s.senders(ctx, struct{}{})
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	err = s.Peers.Call(ctx, n.Listen, pathSenders, struct{}{}, &found)
	return found, err
}

// senders lists the hosts that send frames for a relayed address to this node's own MAC.
func (s *Server) senders(ctx context.Context, _ struct{}) (all []api.Sender, _ error) {
	watch, sees := s.Network.(senderWatch)
	addresses, _ := spec.Addresses(s.Handoff.Services()) // the cluster has accepted them
	addresses = slices.DeleteFunc(addresses, func(a spec.Address) bool { return !a.Relay().On() || a.Single() })
	if !sees || len(addresses) == 0 {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, sendersTime)
	defer cancel()
	found, err := watch.Senders(ctx, addresses)
	for _, f := range found {
		all = append(all, api.Sender{Address: f.To.String(), Host: f.String()})
	}
	return all, err
}
