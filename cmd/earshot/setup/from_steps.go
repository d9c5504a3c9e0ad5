package setup

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/migrate/cutover"
	"earshot/cmd/earshot/migrate/keepalived"
	wait "earshot/coordinator/protocol"
	"earshot/nft"
	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

// releaseLimit is how long keepalived may take to give up its addresses.
const releaseLimit = 5 * time.Second

// A changeover has the steps of a migration that change something. The watchdog learns of each before it is taken.
type changeover struct {
	migration
	watchdog *cutover.Watchdog
	cluster  cutover.Cluster
}

// lead has the master's steps.
func (c changeover) lead(ctx context.Context, key []byte, backups int) error {
	if err := c.startAgent(ctx, key, true); err != nil {
		return err
	}
	if err := c.cluster.DefineUnassigned(ctx, c.definitions()); err != nil {
		return err
	}
	if err := c.testChecks(ctx); err != nil {
		return err
	}
	if err := c.holdStill(); err != nil {
		return err
	}
	if backups > 0 {
		if err := c.invitation(ctx, backups); err != nil {
			return err
		}
	}
	if err := c.cluster.Signal(ctx, backups, func(node string) { c.say("joined", "%s", node) }); err != nil {
		return err
	}
	if err := c.takeOver(ctx); err != nil {
		return err
	}
	c.say("testing", "the network, and the servers of all nodes")
	services := cluster.InEffect(c.cfg.Services)
	if err := c.cluster.Share(ctx, services); err != nil {
		return err
	}
	if err := c.releaseChecks(ctx); err != nil {
		return err
	}
	if err := c.cluster.Verify(ctx, cutover.Test{Services: services, Advert: c.old.Advert, CheckTime: checkTime(c.cfg), Probe: c.Kernel.Probe}); err != nil {
		return err
	}
	// keepalived ends a second after its stop, which clients must not wait for. After the commit, the agent would warn of it.
	if err := keepalived.Stop(ctx); err != nil {
		return err
	}
	return c.cluster.Commit(ctx, services)
}

// definitions are the services for the cluster. If it can store all their checks, no config file needs them.
func (c changeover) definitions() []cluster.Definition {
	services := slices.Clone(c.cfg.Services)
	needFile := c.edited != nil || slices.ContainsFunc(services, func(d cluster.Definition) bool { return d.LocalCheck })
	for i := range services {
		services[i].Managed = !needFile
	}
	return services
}

// follow has a backup's steps.
func (c changeover) follow(ctx context.Context, visit *transport.Visit) error {
	key, err := visit.Borrow(ticket(ticketFile))
	if err != nil {
		return hint.Add(err, "if the master waits for too few backups, interrupt its command, and run it again with --nodes")
	}
	err = c.startAgent(ctx, append(key, '\n'), false)
	if err != nil {
		return err
	}
	visit.Joined()
	os.Remove(ticketFile)
	if err := c.testChecks(ctx); err != nil {
		return err
	}
	if err := c.stopBackup(ctx); err != nil {
		return err
	}
	c.say("waiting", "for the master")
	if err := c.cluster.AwaitSignal(ctx); err != nil {
		return err
	}
	if !c.watchdog.Stopped {
		if err := c.takeOver(ctx); err != nil {
			return err
		}
	}
	if err := c.releaseChecks(ctx); err != nil {
		return err
	}
	return c.cluster.AwaitCommit(ctx, c.old.Advert+checkTime(c.cfg))
}

// startAgent starts the agent without services, because it would claim their addresses.
func (c changeover) startAgent(ctx context.Context, key []byte, found bool) error {
	_, err := c.install(ctx, key, c.text(config.Config{}), found, answers(c.Node))
	return err
}

func (c changeover) configure(ctx context.Context, cfg config.Config) error {
	err := replace(c.Config, c.text(cfg), configMode)
	if err != nil {
		return err
	}
	_, err = c.agent().Reload(ctx)
	return err
}

// holdStill is for a keepalived that is the master of some addresses, and a backup for others. Their masters stop at about
// the same time, and it must not take their addresses if it is a moment late.
func (c changeover) holdStill() error {
	if len(c.held()) == len(c.addresses()) {
		return nil
	}
	return nft.IgnoreVRRPStops()
}

// stopBackup stops a keepalived that has no address, because it would take the master's.
func (c changeover) stopBackup(ctx context.Context) error {
	if len(c.held()) > 0 {
		return c.holdStill()
	}
	c.watchdog.Stopped = true
	if err := c.watchdog.Update(); err != nil {
		return err
	}
	if err := keepalived.Stop(ctx); err != nil {
		return err
	}
	c.say("stopped", "%s", keepalived.Unit)
	return nil
}

// takeOver stops keepalived, and serves the addresses that it has on this machine.
func (c changeover) takeOver(ctx context.Context) error {
	before, _ := net.InterfaceAddrs() // it only refines the test
	held := c.held()
	if !slices.Equal(held, c.had) { // the checks have passed for the other addresses
		return hint.Add(errors.New("keepalived has failed over meanwhile"), "begin again on its master")
	}
	c.watchdog.Stopped, c.watchdog.Serves = true, held
	if err := c.watchdog.Update(); err != nil {
		return err
	}
	if err := keepalived.BeginStop(ctx); err != nil {
		return err
	}
	releasing, cancel := context.WithTimeout(ctx, releaseLimit)
	defer cancel()
	released := wait.Await(releasing, time.Millisecond, func() bool { return len(c.held()) == 0 })
	if !released {
		return hint.Add(fmt.Errorf("keepalived has not given up %s within %v", listed(c.held()), releaseLimit),
			"its unit must have no slow ExecStop, it must not run with --dont-release-vrrp, and no other program may add the address")
	}
	if err := c.cluster.TakeAddresses(ctx, held); err != nil {
		return err
	}
	c.say("stopped", "%s", keepalived.Unit)
	if len(held) > 0 {
		c.say("serving", "%s", listed(held))
	}
	return c.checkNothingLost(before)
}

// checkNothingLost finds an address that keepalived had although its file does not say so, as after an edit without a reload.
func (c changeover) checkNothingLost(before []net.Addr) error {
	for _, a := range before {
		p, err := netip.ParsePrefix(a.String())
		isOther := err == nil && p.Addr().IsGlobalUnicast() && !slices.Contains(c.addresses(), p.Addr())
		if isOther && !isLocal(p.Addr()) {
			return hint.Add(errors.New("keepalived has also removed "+p.Addr().String()), "make it a virtual IP in its config, or move it into the machine's network configuration")
		}
	}
	return nil
}
