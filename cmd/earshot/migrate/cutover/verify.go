package cutover

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"earshot/cmd/earshot/hint"
	"earshot/coordinator/api"
	"earshot/coordinator/netcheck"
	"earshot/coordinator/protocol"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// slowTest is when a network test has taken so long that it is losing its handshakes. One that passes takes under 2 s.
const slowTest = 2500 * time.Millisecond

// A Test is the master's test of the cluster, after the addresses have moved.
type Test struct {
	// Services are the config's services.
	Services []cluster.Definition
	// Advert is keepalived's interval. A backup that has not joined takes an address within that time.
	Advert time.Duration
	// CheckTime is how long the slowest check may take.
	CheckTime time.Duration
	// Probe is the kernel's, which asks whether another host has an address.
	Probe func([]cluster.Definition) []spec.Finding
}

// Verify tests the cluster after Share.
func (c Cluster) Verify(ctx context.Context, t Test) error {
	return c.untilAborted(ctx, func(ctx context.Context) error { return c.test(ctx, t) })
}

// untilAborted runs f, and cancels it if another command gives up or a node is lost.
func (c Cluster) untilAborted(ctx context.Context, f func(context.Context) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		cancel(c.await(ctx, JoinLimit, func(view) error { return errors.New("the test does not end") }))
	}()
	err := f(ctx)
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx)
	}
	return err
}

func (c Cluster) test(ctx context.Context, t Test) error {
	began := time.Now()
	if err := c.chooseMACModes(ctx, t.Services); err != nil {
		return err
	}
	if err := c.checkAlone(ctx, t); err != nil {
		return err
	}
	if err := c.await(ctx, stepLimit+t.CheckTime, view.checkAllReady); err != nil {
		return err
	}
	if err := c.examine(ctx); err != nil {
		return err
	}
	if rest := t.Advert - time.Since(began); rest > 0 {
		protocol.Pause(ctx, rest)
		if err := c.checkAlone(ctx, t); err != nil {
			return err
		}
	}
	return c.await(ctx, patience, view.checkAllServed)
}

// chooseMACModes takes unicast for each address whose cluster MAC the network does not carry. Clients are not served
// until then, so a slow test gets unicast for all, in advance of its result.
func (c Cluster) chooseMACModes(ctx context.Context, services []cluster.Definition) error {
	err := c.await(ctx, patience, view.checkAllAssigned)
	if err != nil {
		return err
	}
	results := make(chan api.Examination, 1)
	go func() {
		e, _ := c.Agent.Examine(ctx) // the next test reports its error
		results <- e
	}()
	var e api.Examination
	select {
	case e = <-results:
	case <-time.After(slowTest):
		err = c.advance(ctx, func(d *cluster.Definition) { setMACMode(d, cluster.MACModeUnicast) })
		e = <-results
	}
	if err != nil {
		return err
	}
	modes := macModes(services, netcheck.NeedUnicast(e.Reports))
	return c.advance(ctx, func(d *cluster.Definition) { setMACMode(d, modes[d.Name]) })
}

func setMACMode(d *cluster.Definition, mode string) {
	if !d.OneActive() {
		d.MACMode = mode
	}
}

// macModes has the mode of each service. needy names one service of each address that needs unicast.
func macModes(services []cluster.Definition, needy []string) map[string]string {
	modes := map[string]string{}
	for _, d := range services {
		modes[d.Name] = d.MACMode
		if slices.ContainsFunc(services, func(o cluster.Definition) bool { return o.Address == d.Address && slices.Contains(needy, o.Name) }) {
			modes[d.Name] = cluster.MACModeUnicast
		}
	}
	return modes
}

// checkAlone finds a keepalived that still runs somewhere.
func (c Cluster) checkAlone(ctx context.Context, t Test) error {
	have, err := c.Agent.KnownServices(ctx)
	if err != nil {
		return err
	}
	for _, f := range t.Probe(have.Services) {
		if f.Severity == spec.Fail && errors.Is(f.Err, spec.ErrAddressInUse) {
			return hint.Add(errors.New(f.What+", too"), "if that is a further keepalived, count it with --nodes, and run the printed line there as well")
		}
	}
	return nil
}

func (c Cluster) examine(ctx context.Context) error {
	e, err := c.Agent.Examine(ctx)
	if err != nil {
		return fmt.Errorf("test the network: %w", err)
	}
	for _, r := range e.Reports {
		if r.Error != "" {
			return fmt.Errorf("test the network on %s: %s", r.Node, r.Error)
		}
	}
	for _, f := range netcheck.Analyse(e.Reports) {
		if f.Severity == spec.Fail {
			return hint.Add(fmt.Errorf("the test fails on %s: %s", cmp.Or(f.Node, "the network"), f.What), f.Mend)
		}
	}
	return nil
}

// each returns the first error of f for a node that a service has.
func (v view) each(f func(service string, n api.ShareStatus) error) error {
	for _, d := range v.defined {
		for _, n := range v.service(d.Name).Nodes {
			if !d.Allows(n.Name) || d.Follows != "" {
				continue
			}
			if err := f(d.Name, n); err != nil {
				return err
			}
		}
	}
	return nil
}

// checkAllAssigned returns nil once all nodes know that they have the services.
func (v view) checkAllAssigned() error {
	return v.each(func(service string, n api.ShareStatus) error {
		if n.Unfit == cluster.NotInNodes {
			return fmt.Errorf("%s has not got %s", n.Name, service)
		}
		return nil
	})
}

// checkAllReady returns nil if all nodes can serve. A replica need not.
func (v view) checkAllReady() error {
	return v.each(func(service string, n api.ShareStatus) error {
		if n.Unfit != "" && v.service(service).RoleBy != cluster.RoleByDatabase {
			return fmt.Errorf("%s cannot serve %s: %s", n.Name, service, n.Unfit)
		}
		return nil
	})
}

func (v view) checkAllServed() error {
	for _, s := range v.Services {
		if s.Ownerless != "" { // the verdict leaves it to keepalived
			return fmt.Errorf("the clients of %s are not served: no node has them", s.Name)
		}
		if s.Verdict.Fails() {
			return fmt.Errorf("the clients of %s are not served: %s", s.Name, s.Verdict.Why)
		}
	}
	return nil
}
