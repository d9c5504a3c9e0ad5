package coordinator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/status"
	"earshot/coordinator/web"
)

// site is what the web pages tell of this node.
type site struct{ meter }

// Status asks all nodes how the cluster is.
func (s *site) Status(ctx context.Context) api.Status { return s.reporter.Status(ctx) }

// Metrics are those of this node.
func (s *site) Metrics() []byte { return s.page(time.Now()) }

// Answers returns nil if this node has a lease, else why it has none.
func (s *site) Answers() error {
	_, answers, reason := s.LeaseStatus(time.Now())
	switch {
	case answers:
		return nil
	case reason != nil:
		return reason
	}
	return errors.New("this node has no lease yet")
}

// Ready returns nil if this node takes new clients of all services, else why not.
func (s *site) Ready() error {
	if err := s.Answers(); err != nil || s.cfg.Witness {
		return err
	}
	st := s.served()
	if st.Nodes[s.cfg.Node].Out {
		return errors.New("this node is out: `earshot in` brings it back")
	}
	// The log also has a node that waits out its probation, the node's own checks are more recent.
	reasons := map[string]string{}
	if silent, _ := s.Survives(); silent == "" {
		maps.Copy(reasons, st.Nodes[s.cfg.Node].NotReady)
	}
	own, byCheck := s.ready.NotReady()
	maps.Copy(reasons, own)
	var all []error
	for _, name := range st.ServiceNames() {
		if !st.Services[name].Allows(s.cfg.Node) || isReplica(st, name, byCheck) {
			continue
		}
		if why, found := reasons[name]; found {
			all = append(all, fmt.Errorf("cannot serve %s: %s", name, why))
		} else if s.stopped(st.Services[name]) {
			all = append(all, fmt.Errorf("cannot serve %s: it has quorum_loss: fence, and there is no quorum", name))
		}
	}
	return errors.Join(all...)
}

// Names are those of the config file, as it was last read.
func (s *site) Names() []string {
	s.file.mu.Lock()
	defer s.file.mu.Unlock()
	return s.file.now.HTTPNames
}

// Exposed reports whether an address is a virtual IP. A port that a service lists by its number does not
// count: the operator wants clients to reach it.
func (s *site) Exposed(local netip.AddrPort) bool {
	exposed := false
	for _, v := range s.store.State().Services {
		if v.Address.Addr() == local.Addr() {
			if slices.Contains(v.Ports, fmt.Sprintf("tcp/%d", local.Port())) {
				return false
			}
			exposed = true
		}
	}
	return exposed
}

// Which says by service which node answers a client. Services that the client cannot reach are left
// out, for example those of IPv6 if it has an IPv4 address.
func (s *site) Which(client netip.Addr) map[string]web.You {
	st, all := s.served(), map[string]web.You{}
	for name, v := range st.Services {
		if v.Address.Addr().Is4() != client.Is4() {
			continue
		}
		you := web.You{Client: client.String()}
		if !v.Hash.SourcePort() && !v.Hash.DestPort() {
			if which, err := status.Which(st, name, client.String(), ""); err == nil {
				you.Bucket, you.Node, you.From = &which.Bucket, which.Node, which.From
			}
		}
		all[name] = you
	}
	return all
}
