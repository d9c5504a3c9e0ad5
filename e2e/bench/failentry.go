package main

import (
	"context"
	"fmt"
	"net/netip"
	"time"

	"earshot/e2e/lab"
	"earshot/hashmode"
)

func entryPart() part {
	return part{
		name:  "entry",
		doc:   "from a power loss of the entry node of mac_mode unicast until the clients are answered again",
		run:   measureEntry,
		limit: func(o options) time.Duration { return time.Duration(o.runs+1) * failoverLimit },
	}
}

// entrySite is a cluster in which the entry node loses power.
type entrySite struct{ webSite }

func measureEntry(ctx context.Context, r *environment) (t table, err error) {
	c, err := r.macModeCluster("unicast", hashmode.SourceIP, 1)
	if err != nil {
		return table{}, err
	}
	defer c.closeWith(&err)
	if err := c.Service.SetStrict(true); err != nil {
		return table{}, err
	}
	s, err := startSite(ctx, c)
	if err != nil {
		return table{}, err
	}
	kinds := []outageSeries{
		{name: fmt.Sprintf("the entry, lease %v", lease), unit: lease, median: 1.2},
		{name: fmt.Sprintf("the entry and leader, lease %v", lease), unit: lease, median: 1.5, most: 2},
	}
	if err := failOften(ctx, r, entrySite{s}, kinds, func(kind int) bool { return kind == 1 }); err != nil {
		return table{}, err
	}
	t = failoverTable(kinds)
	t.Notes = []string{"As in the part failover, on a switch that floods nothing. The last clients to be answered are those of the lost node itself."}
	return t, nil
}

// chooseNode chooses the entry. If that leads and should not, or the other way round, it asks for another one, and fails.
func (s entrySite) chooseNode(ctx context.Context, leader bool) (*lab.Node, []netip.Addr, error) {
	st, err := s.Nodes[0].API.Status(ctx)
	if err != nil {
		return nil, nil, err
	}
	v := st.Services[0]
	if n := s.Node(v.Entry); n != nil && (v.Entry == st.Cluster.Leader) == leader {
		clients, err := clientsOf(s.client(), v, n.Name)
		return n, clients, err
	}
	n, _, err := s.webSite.chooseNode(ctx, leader)
	if err != nil {
		return nil, nil, err
	}
	if _, err := n.Command("move", service, "0", n.Name); err != nil {
		return nil, nil, err
	}
	return nil, nil, fmt.Errorf("%s is not yet the entry", n.Name)
}
