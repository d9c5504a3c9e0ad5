package firewall

import (
	"context"
	"errors"
	"net/http"
	"os"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
	"earshot/nft/spec"
)

// Path is where an agent gives its Report.
const Path = "/v1/firewall"

// A Report says which ports a node's firewall closes.
type Report struct {
	// Read: the node has read its firewall.
	Read bool `json:"read,omitempty"`
	// Closed has ports such as "udp/53", by service.
	Closed map[string][]string `json:"closed,omitempty"`

	// serves are the ports at which the peer has served clients. They count if the peer cannot report its firewall.
	serves []spec.FirewallPort
	// unreached: the peer has never answered. This node's firewall may drop the replies to its own requests, too.
	unreached bool
}

func (r Report) closes(f fact) bool { return slices.Contains(r.Closed[f.Service], f.Numbers.String()) }

// callLimit is how long a peer may take to answer.
const callLimit = time.Second

// Routes adds the handler for the peers' requests.
func (m *Monitor) Routes(mux *http.ServeMux) { mux.Handle("POST "+Path, api.Serve(m.Answer)) }

// Answer implements Path.
func (m *Monitor) Answer(context.Context, struct{}) (Report, error) { return *m.report.Load(), nil }

// askPeers asks the peers that could take a service with a closed port. A peer that does not answer keeps its last report.
func (m *Monitor) askPeers(ctx context.Context, facts []fact) {
	ctx, cancel := context.WithTimeout(ctx, callLimit)
	defer cancel()
	st := m.state
	facts = slices.DeleteFunc(slices.Clone(facts), func(f fact) bool { return !f.used })
	if len(facts) == 0 {
		m.peerReports = nil
		return
	}
	names := slices.DeleteFunc(st.NodeNames(), func(name string) bool {
		return name == m.Node || !slices.ContainsFunc(facts, func(f fact) bool { return st.Nodes[name].Serves(f.Service) })
	})
	if m.peerReports == nil {
		m.peerReports = map[string]Report{}
	}
	for _, reply := range protocol.AskAll(ctx, names, func(name string) (Report, error) {
		return m.ask(ctx, st.Nodes[name].Listen, facts)
	}) {
		last := m.peerReports[reply.Node]
		switch {
		case reply.Answer.Read, len(reply.Answer.serves) > 0:
			last = reply.Answer
		case !last.Read:
			last.unreached = errors.Is(reply.Err, context.DeadlineExceeded) || errors.Is(reply.Err, os.ErrDeadlineExceeded)
		}
		m.peerReports[reply.Node] = last
	}
}

func (m *Monitor) ask(ctx context.Context, listen string, facts []fact) (r Report, _ error) {
	err := m.Peers.Call(ctx, listen, Path, struct{}{}, &r)
	if err != nil {
		return r, err
	}
	if r.Read || m.Clients == nil {
		return r, nil
	}
	for _, f := range facts {
		if m.Clients.ServedBy(ctx, listen, f.Service, f.Numbers.String()) {
			r.serves = append(r.serves, f.FirewallPort)
		}
	}
	return r, nil
}
