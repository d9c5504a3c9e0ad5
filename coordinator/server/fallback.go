package server

import (
	"context"
	"errors"
	"net/netip"

	"earshot/coordinator/netcheck"
	"earshot/coordinator/services"
	"earshot/raftstore/cluster"
)

// The Server is the clustermac.Cluster of its node.

// TestFrames is the test of `earshot check` without handshakes, and without the nodes' checks of themselves.
func (s *Server) TestFrames(ctx context.Context, only []netip.Addr) []netcheck.Report {
	ctx, cancel := context.WithTimeout(ctx, 3*testWindow)
	defer cancel()
	return s.examine(ctx, TestRequest{Window: testWindow, NoHandshakes: true, OnlyFrames: true, Only: only}).Reports
}

// TakeUnicast changes the mode of addresses as `earshot service set` does.
func (s *Server) TakeUnicast(ctx context.Context, addresses []netip.Addr, before func()) error {
	if err := s.changeable(ctx); err != nil {
		return err
	}
	p := s.AskCanRelay(ctx, services.PlanUnicast(s.Store.State(), addresses))
	if p.Refused != "" {
		return errors.New(p.Refused)
	}
	if len(p.Changes) == 0 { // another node or an operator was first
		return nil
	}
	before()
	_, err := s.Apply(ctx, cluster.ChangeServices{Changes: p.Changes})
	return err
}

// fallBack is for `earshot join`, which has found a fault before any client has come.
func (s *Server) fallBack(ctx context.Context, _ struct{}) (struct{}, error) {
	s.MACWatch.TestNow(ctx, s)
	return struct{}{}, nil
}
