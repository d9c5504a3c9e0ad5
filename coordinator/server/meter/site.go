package meter

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/server/web"
	"earshot/coordinator/status"
)

// Status asks all nodes how the cluster is.
func (m *Meter) Status(ctx context.Context) api.Status { return m.Reporter.Status(ctx) }

// Metrics returns this node's metrics in the text format of Prometheus.
func (m *Meter) Metrics() []byte { return m.page(time.Now()) }

// Health returns nil if this node has a lease, else why it has none.
func (m *Meter) Health() error {
	_, answers, reason := m.Reporter.Node.LeaseStatus(time.Now())
	peer := m.Reporter.Node.LastNode()
	switch {
	case answers:
		return nil
	case peer != "":
		return fmt.Errorf("%s serves as the last node", peer)
	case reason != nil:
		return reason
	}
	return errors.New("this node has no lease yet")
}

// Ready returns nil if this node takes new clients of all services, else why not.
func (m *Meter) Ready() error {
	if err := m.Health(); err != nil || m.Witness {
		return err
	}
	st := m.served()
	if st.Nodes[m.Node].Out {
		return errors.New("this node is out: `earshot in` brings it back")
	}
	// The log also has a node that waits out its probation, the node's own checks are more recent.
	reasons := map[string]string{}
	if silent, _ := m.Reporter.Node.ClaimsFor(); silent == "" {
		maps.Copy(reasons, st.Nodes[m.Node].NotReady)
	}
	own, byCheck := m.Readiness.NotReady()
	maps.Copy(reasons, own)
	var all []error
	for _, name := range st.ServiceNames() {
		if !st.Services[name].Allows(m.Node) || m.Readiness.Excused(st, name, byCheck) {
			continue
		}
		if why, found := reasons[name]; found {
			all = append(all, fmt.Errorf("cannot serve %s: %s", name, why))
		} else if m.Reporter.Fenced(st.Services[name]) {
			all = append(all, fmt.Errorf("cannot serve %s: %s", name, status.WhyFenced(st.Services[name])))
		}
	}
	return errors.Join(all...)
}

// Names are the further host names of the status page, from the config file as it was last read.
func (m *Meter) Names() []string { return m.HTTPNames() }

// Exposed reports whether an address is a virtual IP. A port that a service lists by its number does not
// count: the operator wants clients to reach it.
func (m *Meter) Exposed(local netip.AddrPort) bool {
	exposed := false
	for _, v := range m.Store.State().Services {
		if v.Address.Addr() == local.Addr() {
			if slices.Contains(v.Ports, fmt.Sprintf("tcp/%d", local.Port())) {
				return false
			}
			exposed = true
		}
	}
	return exposed
}

// Which says by service which node serves a client. Services that the client cannot reach are left
// out, for example IPv6 services if it has an IPv4 address.
func (m *Meter) Which(client netip.Addr) map[string]web.You {
	st, all := m.served(), map[string]web.You{}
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

// pageEvents is how many events the page gets. The page sums up events that concern many services.
const pageEvents = 1000

// History has the latest events, and the traffic of the last minutes.
func (m *Meter) History() web.History {
	return web.History{Events: m.Events.Latest(pageEvents), Charts: m.Traffic.Charts()}
}
