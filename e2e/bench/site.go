package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/leader"
	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
)

// ripeLeases is the age, in leases, from which an agent that begins to lead does
// not wait for nodes that it has not heard.
const ripeLeases = leader.StartGrace + 1

// keepalived is the program with which Earshot's failover is compared.
const keepalived = "keepalived"

var errNoKeepalived = errors.New("keepalived is not installed")

// failoverSite is a site whose nodes lose power. A part that has needs of its own wraps a webSite.
type failoverSite interface {
	// settle waits until a failure can be measured.
	settle(ctx context.Context) error
	// chooseNode chooses the node that is to fail, and some of its clients.
	chooseNode(ctx context.Context, leader bool) (*lab.Node, []netip.Addr, error)
	client() *lab.Client
	PowerOff(...*lab.Node) error
	PowerOn(*lab.Node) error
}

// webSite has the benchmark's servers at the virtual IP, behind Earshot or keepalived.
type webSite struct{ *site.Site }

// startSite starts the servers and the agents of a cluster. They end when the cluster is closed.
func startSite(ctx context.Context, c *cluster) (webSite, error) {
	s := webSite{site.New(c.Lab, site.Options{Address: shared, Servers: webService()})}
	for _, n := range c.Nodes {
		// An echo request counts as a flow for 30 s, and a drain would wait for its end.
		if err := n.Sysctl("net/netfilter/nf_conntrack_icmp_timeout", "1"); err != nil {
			return s, err
		}
	}
	return s, s.SetUp(ctx)
}

// vrrpSite builds and starts so many nodes with keepalived, and hosts of clients. Close it at the end.
func (r *environment) vrrpSite(ctx context.Context, count, clients int, advert time.Duration) (webSite, error) {
	return r.vrrpSiteWithScript(ctx, count, clients, advert, "")
}

// vrrpSiteWithScript does the same with a check script, unless that is empty.
func (r *environment) vrrpSiteWithScript(ctx context.Context, count, clients int, advert time.Duration, script string) (webSite, error) {
	if _, err := lab.FindProgram(keepalived); err != nil {
		return webSite{}, errNoKeepalived
	}
	l, err := lab.New(lab.Options{Nodes: count, Clients: clients, Dir: r.dir})
	if err != nil {
		return webSite{}, err
	}
	s := site.New(l, site.Options{Kind: site.Keepalived, Address: shared, Servers: webService(), Advert: advert, Script: script})
	if err := s.SetUp(ctx); err != nil {
		return webSite{}, errors.Join(err, s.Close())
	}
	return webSite{s}, nil
}

func (s webSite) client() *lab.Client { return s.Clients[0] }

func (s webSite) chooseNode(ctx context.Context, leader bool) (*lab.Node, []netip.Addr, error) {
	n, err := s.Victim(ctx, !leader)
	if err != nil {
		return nil, nil, err
	}
	clients, err := s.clientsOf(ctx, s.client(), n)
	return n, clients, err
}

// clientsOf returns clients of a host that a node answers. A master answers all, so one is enough.
func (s webSite) clientsOf(ctx context.Context, c *lab.Client, n *lab.Node) ([]netip.Addr, error) {
	if s.Kind == site.Keepalived {
		return c.SourceList(1), nil
	}
	st, err := n.API.Status(ctx)
	if err != nil {
		return nil, err
	}
	return clientsOf(c, st.Services[0], n.Name)
}

func (s webSite) settle(ctx context.Context) error { return s.settleUntil(ctx, noDrains) }

// settleUntil waits until the site is whole. Earshot's agents must also be old enough to give away buckets as soon
// as they lead, and report a status that is at rest.
func (s webSite) settleUntil(ctx context.Context, atRest func(api.Status) error) error {
	if err := s.Settle(ctx, 0); err != nil || s.Kind != site.Earshot {
		return err
	}
	return lab.Poll(ctx, settleLimit, func() error {
		for _, n := range s.Nodes {
			if age := time.Since(s.Booted(n)); age < ripeLeases*time.Duration(n.Config.Lease) {
				return fmt.Errorf("%s has run for %v only", n.Name, age)
			}
		}
		return s.AllReport(ctx, func(st api.Status, names ...string) error {
			return errors.Join(lab.Even(st, names...), atRest(st))
		})
	})
}

// timeOutage cuts a node's power, and returns when, and how long it took until the clients were answered again.
func timeOutage(
	ctx context.Context, s failoverSite, p *probe, n *lab.Node, clients []netip.Addr,
) (began time.Time, outage time.Duration, err error) {
	began = time.Now()
	// The probe must not reach the node, but must not wait for its processes to end either.
	if err := n.Port.Unplug(); err != nil {
		return began, 0, err
	}
	off := make(chan error, 1)
	go func() { off <- s.PowerOff(n) }()
	outage, err = p.allAnswered(ctx, clients, began)
	return began, outage, errors.Join(err, <-off)
}
