// Package api is how commands and Go programs talk to an agent: a client, the JSON types, and what
// a server needs to answer them.
package api

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"syscall"

	"earshot/coordinator/netcheck"
	"earshot/coordinator/protocol"
	"earshot/raftstore/cluster"
)

// ErrNoAgent is wrapped when nothing listens at the socket.
var ErrNoAgent = errors.New("no agent at the socket")

// RemoteError is an error that an agent answered.
type RemoteError struct {
	Message string `json:"error"`
	// Hint says what an operator can do about it.
	Hint string `json:"hint,omitempty"`
	// Misuse: the request would be wrong in any state of the cluster.
	Misuse bool `json:"misuse,omitempty"`
	// NoLeader: nothing was done, because no leader was reached. The request may be made again.
	NoLeader bool `json:"no_leader,omitempty"`
	// Unknown: it may have been done. The request may be made again.
	Unknown bool `json:"unknown,omitempty"`
	// StateDiffers: the node that asked for a lease has to fetch the leader's state.
	StateDiffers bool `json:"state_differs,omitempty"`
}

// Error is the message without the hint.
func (e *RemoteError) Error() string { return e.Message }

// Is makes errors.Is see whether the request may be made again.
func (e *RemoteError) Is(target error) bool {
	return e.NoLeader && target == protocol.ErrNoLeader || e.Unknown && target == cluster.ErrOutcomeUnknown ||
		e.StateDiffers && target == protocol.ErrStateDiffers
}

// Client talks to an agent over its Unix socket.
type Client struct {
	socket string
	http   http.Client
}

// NewClient returns a client of the agent at the socket. It connects with each request.
func NewClient(socket string) *Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		var d net.Dialer
		return d.DialContext(ctx, "unix", socket)
	}
	return &Client{socket: socket, http: http.Client{Transport: &http.Transport{DialContext: dial}}}
}

// Status asks for the cluster's status: the leader's view, or else what this agent knows.
func (c *Client) Status(ctx context.Context) (Status, error) {
	return ask[Status](ctx, c, http.MethodGet, "/v1/status", nil)
}

// StatusWithoutFlows is Status with all numbers of flows left at 0, so that no node lists conntrack for it.
func (c *Client) StatusWithoutFlows(ctx context.Context) (Status, error) {
	return ask[Status](ctx, c, http.MethodGet, "/v1/status?flows=false", nil)
}

// Which asks which node answers a client, "192.0.2.7" or "192.0.2.7:4711". The port of the service,
// "tcp/443", is needed only if the hash mode has it and the service has several ports.
func (c *Client) Which(ctx context.Context, service, client, port string) (Which, error) {
	q := url.Values{"service": {service}, "client": {client}, "port": {port}}
	return ask[Which](ctx, c, http.MethodGet, "/v1/which?"+q.Encode(), nil)
}

// WishRequest asks to take a node out or to bring it in. An empty name is the node that is asked.
// Cut: its connections are reset at once.
type WishRequest struct {
	Node string `json:"node"`
	Out  bool   `json:"out"`
	Cut  bool   `json:"cut,omitempty"`
}

// OutRequest takes a node out, unless fewer than MinNodes other nodes are ready for one of its services.
type OutRequest struct {
	Node     string `json:"node"`
	Cut      bool   `json:"cut,omitempty"`
	MinNodes int    `json:"min_nodes"`
}

// Out is Wish with that condition. Without one, it also works with an agent that has not restarted since an upgrade.
func (c *Client) Out(ctx context.Context, r OutRequest) (string, error) {
	if r.MinNodes == 0 {
		return c.Wish(ctx, WishRequest{Node: r.Node, Out: true, Cut: r.Cut})
	}
	answer, err := ask[struct{ Node string }](ctx, c, http.MethodPost, "/v2/out", r)
	return answer.Node, err
}

// Wish takes a node out or brings it in. It returns the node's name when that is committed. The
// buckets move later.
func (c *Client) Wish(ctx context.Context, r WishRequest) (string, error) {
	answer, err := ask[struct{ Node string }](ctx, c, http.MethodPost, "/v1/wish", r)
	return answer.Node, err
}

// In is Wish for a node that is to come in. There are notes if it is in without a quorum, so that nothing is committed yet.
func (c *Client) In(ctx context.Context, node string) (name string, notes []string, err error) {
	answer, err := ask[struct{ Node, Notes string }](ctx, c, http.MethodPost, "/v1/wish", WishRequest{Node: node})
	if answer.Notes != "" {
		notes = strings.Split(answer.Notes, "\n")
	}
	return answer.Node, notes, err
}

// Doubts has a node run its health checks at once. It returns, by service, why the node is not ready although the status
// shows no fault yet.
func (c *Client) Doubts(ctx context.Context, node string) (map[string]string, error) {
	return ask[map[string]string](ctx, c, http.MethodPost, "/v1/doubts", node)
}

// MoveRequest asks to pin buckets to a node, or to unpin them if the node is empty.
type MoveRequest struct {
	Service string `json:"service"`
	Buckets string `json:"buckets"`
	Node    string `json:"node"`
}

// Move pins buckets to a node, or unpins them.
func (c *Client) Move(ctx context.Context, r MoveRequest) error {
	return c.do(ctx, "/v1/move", r)
}

// ForceMove is a Move of one active node that waits for no server to stop, and accepts a second primary.
func (c *Client) ForceMove(ctx context.Context, r MoveRequest) error {
	return c.do(ctx, "/v1/move/force", r)
}

// ForgetRequest asks to take a failed node out of the cluster for good.
type ForgetRequest struct {
	Node string `json:"node"`
}

// Forget takes a failed node out of the cluster for good.
func (c *Client) Forget(ctx context.Context, r ForgetRequest) error {
	return c.do(ctx, "/v1/forget", r)
}

// SeenRequest says that an operator has seen what the history of a node has lost.
type SeenRequest struct {
	Node string `json:"node"`
}

// Seen ends the warning history_lost of a node, or without a node the warnings unicast_fallback. It needs no leader.
func (c *Client) Seen(ctx context.Context, r SeenRequest) error {
	return c.do(ctx, "/v1/seen", r)
}

// Examine has all nodes exchange test frames and check themselves. It takes some seconds. Of many
// addresses it takes a sample.
func (c *Client) Examine(ctx context.Context) (Examination, error) {
	return ask[Examination](ctx, c, http.MethodPost, "/v1/examine", ExamineRequest{})
}

// ExamineRequest may limit a test to some virtual IPs.
type ExamineRequest struct {
	Only []netip.Addr `json:"only,omitempty"`
}

// ExamineAddress is Examine for one virtual IP.
func (c *Client) ExamineAddress(ctx context.Context, vip netip.Addr) (Examination, error) {
	return ask[Examination](ctx, c, http.MethodPost, "/v1/examine", ExamineRequest{Only: []netip.Addr{vip}})
}

// FallBack has the cluster test its cluster MACs for some seconds, and take unicast where they do not work.
func (c *Client) FallBack(ctx context.Context) error { return c.do(ctx, "/v1/fall-back", struct{}{}) }

// Stacks returns the stacks of the agent's goroutines.
func (c *Client) Stacks(ctx context.Context) (string, error) {
	return ask[string](ctx, c, http.MethodGet, "/v1/stacks", nil)
}

// ask returns the agent's answer to a request.
func ask[Answer any](ctx context.Context, c *Client, method, path string, body any) (answer Answer, err error) {
	resp, err := c.send(ctx, method, path, body)
	if err != nil {
		return answer, err
	}
	return answer, decodeAnswer(resp, &answer)
}

// do makes a request whose answer has nothing to say.
func (c *Client) do(ctx context.Context, path string, body any) error {
	_, err := ask[struct{}](ctx, c, http.MethodPost, path, body)
	return err
}

// send returns the agent's answer, which may be an error.
func (c *Client) send(ctx context.Context, method, path string, body any) (*http.Response, error) {
	resp, err := send(ctx, &c.http, method, "http://agent"+path, body)
	switch {
	case errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ECONNREFUSED):
		return nil, fmt.Errorf("%w %s", ErrNoAgent, c.socket)
	case err != nil:
		return nil, fmt.Errorf("ask agent at %s: %w", c.socket, errors.Unwrap(err))
	}
	return resp, nil
}

// Examination has what the nodes found when `earshot check` asked.
type Examination struct {
	Node    string            `json:"node"` // that was asked
	Reports []netcheck.Report `json:"reports"`
	// Untested counts the virtual IPs that a sample has left out.
	Untested int `json:"untested,omitempty"`
}

// PlanApply asks what `earshot apply` would change.
func (c *Client) PlanApply(ctx context.Context, r ApplyRequest) (ApplyPlan, error) {
	return ask[ApplyPlan](ctx, c, http.MethodPost, "/v1/apply/plan", r)
}

// Apply carries out the changes of a plan.
func (c *Client) Apply(ctx context.Context, changes []cluster.ServiceChange) error {
	return c.do(ctx, "/v1/apply", cluster.ChangeServices{Changes: changes})
}

// Reload has the agent read its config again.
func (c *Client) Reload(ctx context.Context) (Reloaded, error) {
	return ask[Reloaded](ctx, c, http.MethodPost, "/v1/reload", struct{}{})
}
