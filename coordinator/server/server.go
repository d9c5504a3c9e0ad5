// Package server answers the commands on the control socket, and the requests of other nodes' agents.
package server

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"sync/atomic"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/event"
	"earshot/coordinator/event/hook"
	"earshot/coordinator/handoff"
	"earshot/coordinator/leader"
	"earshot/coordinator/lease"
	"earshot/coordinator/lease/survivor"
	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness"
	"earshot/coordinator/readiness/clustermac"
	"earshot/coordinator/readiness/handshake"
	"earshot/coordinator/readiness/segment"
	"earshot/coordinator/server/web"
	"earshot/coordinator/services"
	"earshot/coordinator/status"
	"earshot/coordinator/status/machine"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

// A Server has the parts of a node that requests need. coordinator.Config says which may be nil.
type Server struct {
	Node    string
	Witness bool
	Timing  protocol.Timing
	Store   Store
	Kernel  Kernel
	Network Network
	Keys    Keys
	Inviter interface {
		Invite(api.InviteRequest) (api.Invitation, error)
	}
	Peers protocol.Peers
	Log   *slog.Logger

	Progress   *protocol.ProgressBoard
	Voter      *lease.Voter
	Holder     *lease.Holder
	Leader     *leader.Leader
	Client     *leader.Client
	Ready      *readiness.Node
	Handoff    *handoff.Node
	Survivor   *survivor.Survivor
	Segment    *segment.Monitor
	Handshakes *handshake.Monitor
	MACWatch   *clustermac.Watch
	Traffic    *machine.Traffic
	Resources  *machine.Resources
	Hooks      *hook.Hooks
	Events     *event.Hub
	History    *event.History
	Reporter   status.Reporter

	File       func() services.File
	ReloadFile func() (api.Reloaded, error)
	Load       func() (protocol.LoadAnswer, error)
	Removed    func() error
	// DetectorRoutes adds the handlers by which the detectors of different nodes compare their findings.
	DetectorRoutes func(*http.ServeMux)

	began    atomic.Pointer[time.Time] // when Serve was called
	leaving  sync.Mutex                // held while this node removes itself
	tests    atomic.Int32              // network checks that this node takes part in
	seenKeys seenKeys
}

// Store is the replicated state.
type Store interface {
	status.Store
	Reach(ctx context.Context, address string) error
	Reads(ctx context.Context, n cluster.Node) (int, error)
	TestDisk(ctx context.Context) error
	ClearLosses() error
	LeaderHeard() time.Time
	Armed() bool
	SetPendingIn() error
}

// Kernel is this node's kernel.
type Kernel interface {
	handoff.Kernel
	services.Kernel
}

// A Network examines this node and the networks of its services.
type Network interface {
	Exchange(ctx context.Context, q spec.TestRequest) []spec.TestResult
	Probe(services []spec.Service) []spec.Finding
	WhoHas(iface string, address netip.Addr) (net.HardwareAddr, error)
}

// Keys has the cluster key and rotates it.
type Keys interface {
	Current() transport.Key
	Settled(ctx context.Context) (id string, err error)
	Rotate(ctx context.Context) (replaces string, err error)
}

const (
	// maxIdle is how many connections to the control socket may be without a request, and idleTime for how long.
	maxIdle  = 64
	idleTime = 5 * time.Second
)

// Serve answers on the control socket until ctx ends.
func (s *Server) Serve(ctx context.Context, control net.Listener) error {
	s.began.Store(new(time.Now()))
	server := &http.Server{
		Handler: s.ControlAPI(), ReadHeaderTimeout: idleTime, IdleTimeout: idleTime,
		ConnState: web.NewIdleConns(maxIdle, 0).Note, ConnContext: WithConn,
	}
	defer server.Close()
	defer context.AfterFunc(ctx, func() { server.Close() })()
	if err := server.Serve(control); !errors.Is(err, http.ErrServerClosed) {
		return fmt.Errorf("serve the control socket: %w", err)
	}
	return nil
}
