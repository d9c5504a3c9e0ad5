package setup

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"slices"
	"time"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/internal/boot"
	"earshot/cmd/earshot/internal/cutover"
	"earshot/cmd/earshot/internal/keepalived"
	"earshot/coordinator/netcheck"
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
	err := c.startAgent(ctx, key, true)
	if err == nil {
		err = c.cluster.DefineUnassigned(ctx, c.cfg.Services)
	}
	if err == nil {
		err = c.tryChecks(ctx)
	}
	if err == nil {
		err = c.holdStill()
	}
	if err == nil && backups > 0 {
		err = c.invitation(ctx, backups)
	}
	if err == nil {
		err = c.cluster.Signal(ctx, backups, func(node string) { c.say("joined", "%s", node) })
	}
	if err == nil {
		err = c.takeOver(ctx)
	}
	if err != nil {
		return err
	}
	c.say("testing", "the network, and the servers of all nodes")
	return c.cluster.Complete(ctx, cutover.Test{Services: cluster.InEffect(c.cfg.Services), Advert: c.old.Advert, Probe: c.Kernel.Probe})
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
	err = c.tryChecks(ctx)
	if err == nil {
		err = c.stopBackup(ctx)
	}
	if err != nil {
		return err
	}
	c.say("waiting", "for the master")
	err = c.cluster.AwaitSignal(ctx)
	if err == nil && !c.watchdog.Stopped {
		err = c.takeOver(ctx)
	}
	if err != nil {
		return err
	}
	return c.cluster.AwaitCommit(ctx, c.old.Advert)
}

// startAgent starts the agent without services, because it would claim their addresses.
func (c changeover) startAgent(ctx context.Context, key []byte, found bool) error {
	_, err := c.install(ctx, key, c.text(config.Config{}), found, answers(c.Node))
	return err
}

// tryChecks gives the agent the whole config. After a reload, it only runs the checks of a service.
func (c changeover) tryChecks(ctx context.Context) error {
	// A server may open its socket only when the machine gets the address.
	triable := c.cfg
	triable.Checks = maps.Clone(c.cfg.Checks)
	for _, d := range c.cfg.Services {
		if !isLocal(d.Address.Addr()) {
			triable.Checks[d.Name] = slices.DeleteFunc(slices.Clone(c.cfg.Checks[d.Name]), isSocket)
		}
	}
	err := c.configure(ctx, triable)
	if err != nil {
		return err
	}
	err = c.cluster.TestChecks(ctx)
	if err != nil {
		return hint.Add(err, "checks run in the agent's sandbox (docs/config.md). To change one, add --edited FILE to this command")
	}
	c.say("started", "%s: the checks pass", unit)
	return c.configure(ctx, c.cfg)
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
	err := c.watchdog.Update()
	if err == nil {
		err = keepalived.Stop(ctx)
	}
	if err == nil {
		c.say("stopped", "%s", keepalived.Unit)
	}
	return err
}

// takeOver stops keepalived, and serves the addresses that it has on this machine.
func (c changeover) takeOver(ctx context.Context) error {
	before, _ := net.InterfaceAddrs() // it only refines the test
	held := c.held()
	c.watchdog.Stopped, c.watchdog.Serves = true, held
	err := c.watchdog.Update()
	if err == nil {
		err = keepalived.BeginStop(ctx)
	}
	if err != nil {
		return err
	}
	releasing, cancel := context.WithTimeout(ctx, releaseLimit)
	defer cancel()
	released := wait.Await(releasing, time.Millisecond, func() bool { return len(c.held()) == 0 })
	if !released {
		return hint.Add(fmt.Errorf("keepalived has not given up %s within %v", listed(c.held()), releaseLimit),
			"its unit must have no slow ExecStop, it must not run with --dont-release-vrrp, and no other program may add the address")
	}
	err = c.cluster.TakeAddresses(ctx, held)
	if err != nil {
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

// conclude writes the services as the cluster has them, and says what the operator should know.
func (c changeover) conclude(ctx context.Context) {
	have, err := c.agent().Services(ctx)
	cfg := c.cfg
	cfg.Services = slices.Clone(cfg.Services)
	for i, d := range cfg.Services {
		if j := slices.IndexFunc(have.Services, func(s cluster.Definition) bool { return s.Name == d.Name }); j >= 0 && d.Follows == "" {
			cfg.Services[i].Nodes, cfg.Services[i].MACMode = have.Services[j].Nodes, have.Services[j].MACMode
		}
		if cfg.Services[i].MACMode != d.MACMode {
			c.sayUnicast(draft{name: d.Name, at: place{iface: d.Interface}})
		}
	}
	if err == nil {
		err = c.configure(ctx, cfg)
	}
	if err != nil {
		c.say("warning", "cannot update %s: %v", c.Config, err)
	}
	c.report("systemd", boot.Check(ctx, cfg))
	c.adviseProxmox(cfg.Services)
	s, _ := c.agent().StatusWithoutFlows(ctx) // it only names the nodes
	var nodes []string
	for _, n := range s.Nodes {
		nodes = append(nodes, n.Name)
	}
	fmt.Fprintf(c.Out, "\nEarshot serves %s on %s. Try it from a client behind your router.\n", listed(c.addresses()), netcheck.Names(nodes))
	fmt.Fprintln(c.Out, "If Ansible or Puppet starts keepalived, change that: it would conflict with Earshot.")
	fmt.Fprintf(c.Out, "To go back to keepalived, run on each node, the master first:\n  %s\n", rollbackCommand(c.from.File))
}
