package setup

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cluster"
)

// This file has a machine show that it can serve: keepalived gave a backup no clients, but Earshot will.

// noVerdict is a check that neither passes nor fails for longer than a migration lasts. It keeps a node from being ready.
var noVerdict = health.Spec{Kind: "file", Target: "/run/earshot-awaits-the-address", Grace: time.Hour}

func isSocket(c health.Spec) bool { return c.Kind == "socket" }

// asksMaster reports that another machine would answer a check, because it has the virtual IP.
func (mig migration) asksMaster(c health.Spec) bool {
	at, err := netip.ParseAddr(c.Server())
	return err == nil && slices.Contains(mig.addresses(), at) && !slices.Contains(mig.had, at)
}

// mustPass reports whether this machine's server should run, and may get clients.
func (mig migration) mustPass(d cluster.Definition) bool {
	if i := slices.IndexFunc(mig.cfg.Services, func(lead cluster.Definition) bool { return lead.Name == d.Follows }); i >= 0 {
		d = mig.cfg.Services[i]
	}
	mayBeReplica := d.FollowsPrimary() && !slices.Contains(mig.had, d.Address.Addr())
	return d.Allows(mig.Node) && !mig.cfg.StartedByRole(d) && !mayBeReplica
}

// tryServers tries the checks that need no agent, before anything changes.
func (mig migration) tryServers(ctx context.Context) error {
	for _, d := range mig.cfg.Services {
		at := health.Service{Address: d.Address.Addr(), Has: func(string, uint16) bool { return true }, OneActive: !isLocal(d.Address.Addr())}
		for _, c := range mig.cfg.Checks[d.Name] {
			if c.Kind == "exec" || mig.asksMaster(c) || !mig.mustPass(d) {
				continue
			}
			c.Timeout = max(c.Timeout, tryLimit)
			if err := c.TryAt(ctx, at, nil); err != nil {
				return hint.Add(fmt.Errorf("%s could not serve %s: %w", mig.Node, d.Name, err), repairAdvice(d))
			}
		}
	}
	return nil
}

func repairAdvice(d cluster.Definition) string {
	const repair = "start or repair the server here, and run this command again. "
	if d.OneActive() {
		return repair + "If it works only with the virtual IP, as HAProxy with `source` does, begin anew on the master with --edited FILE, and delete that check"
	}
	return repair + "To change a check, begin anew on the master with --edited FILE"
}

// testChecks has the agent run the checks in its sandbox. After a reload, it only runs the checks of a service.
func (c changeover) testChecks(ctx context.Context) error {
	if err := c.awaitSuccess(ctx, c.firstAttempt(), func(cluster.Definition) bool { return true }); err != nil {
		return err
	}
	// The real checks begin without a verdict, and the clients must not wait for it.
	isHeld := func(d cluster.Definition) bool { return slices.Contains(c.had, d.Address.Addr()) }
	if err := c.awaitSuccess(ctx, c.heldBack(), isHeld); err != nil {
		return err
	}
	c.say("started", "%s: the checks pass", unit)
	return nil
}

// awaitSuccess gives the agent a config, and waits until the checks of some of its services have passed.
func (c changeover) awaitSuccess(ctx context.Context, cfg config.Config, counts func(cluster.Definition) bool) error {
	var names []string
	cfg.Services = slices.Clone(cfg.Services)
	for i, d := range cfg.Services {
		if d.Follows == "" && c.mustPass(d) && counts(d) {
			names = append(names, d.Name)
		}
		cfg.Services[i].Nodes = nil // it may name nodes that have not joined yet
	}
	if err := c.configure(ctx, cfg); err != nil {
		return err
	}
	err := c.cluster.TestChecks(ctx, names, checkTime(cfg))
	return hint.Add(err, "checks run in the agent's sandbox (docs/config.md). To change or remove one, add --edited FILE to this command")
}

// firstAttempt is the config with the checks that this machine can try, each of which fails with its first attempt.
// The agent tries only the lead of services that move together, so that has the checks of all.
func (mig migration) firstAttempt() config.Config {
	cfg := mig.cfg
	cfg.Checks = map[string][]health.Spec{}
	for _, d := range cfg.Services {
		for _, c := range mig.cfg.Checks[d.Name] {
			// A server may open its socket only when the machine gets the address.
			lacksAddress := d.Follows != "" || !slices.Contains(mig.had, d.Address.Addr())
			if isSocket(c) && lacksAddress || mig.asksMaster(c) {
				continue
			}
			c.Fall, c.Grace = 1, 0
			lead := cmp.Or(d.Follows, d.Name)
			cfg.Checks[lead] = joinChecks(cfg.Checks[lead], []health.Spec{c})
		}
	}
	return cfg
}

// awaited are the addresses that this machine gets for the test. A standby gets none.
func (mig migration) awaited() (addresses []netip.Addr) {
	for _, d := range mig.cfg.Services {
		if isShared(d) && !slices.Contains(mig.had, d.Address.Addr()) {
			addresses = append(addresses, d.Address.Addr())
		}
	}
	return addresses
}

// heldBack is the config in which no check passes at an awaited address, because the master may be what answers.
func (mig migration) heldBack() config.Config {
	cfg := mig.cfg
	cfg.Checks = maps.Clone(cfg.Checks)
	for _, d := range cfg.Services {
		if slices.Contains(mig.awaited(), d.Address.Addr()) {
			cfg.Checks[d.Name] = append(slices.Clone(cfg.Checks[d.Name]), noVerdict)
		}
	}
	return cfg
}

// releaseChecks lets the checks begin anew when this machine has the addresses. The master's test waits for their success.
func (c changeover) releaseChecks(ctx context.Context) error {
	if len(c.awaited()) == 0 {
		return nil
	}
	if err := c.cluster.AwaitShared(ctx, c.awaited(), isLocal); err != nil {
		return err
	}
	if err := c.repeatRequests(ctx); err != nil {
		return err
	}
	return c.configure(ctx, c.cfg)
}

// checkTime is how long the slowest check may take.
func checkTime(cfg config.Config) time.Duration {
	longest := time.Second
	for _, checks := range cfg.Checks {
		for _, c := range checks {
			longest = max(longest, c.Timeout)
		}
	}
	return longest
}
