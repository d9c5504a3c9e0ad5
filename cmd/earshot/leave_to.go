package main

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"strings"
	"sync"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/migrate/cutover"
	"earshot/cmd/earshot/migrate/keepalived"
	"earshot/cmd/earshot/migrate/rollback"
	"earshot/cmd/earshot/render"
	"earshot/coordinator/api"
	"earshot/raftstore/cluster"
)

// returning is one run of `earshot leave --to`.
type returning struct {
	leaving
	cluster cutover.Cluster
	changes cutover.Changes
	// backupScripts run when keepalived starts.
	backupScripts []string
}

// returnTo gives the virtual IPs back to the keepalived that has a config file.
func (l leaving) returnTo(ctx context.Context, file string) error {
	if l.cfg.File != config.DefaultFile {
		return hint.Misusef("--to stops earshot.service, so it does not go with --config")
	}
	r := returning{leaving: l, cluster: cutover.Cluster{Agent: l.agent, Node: l.cfg.Node}, changes: cutover.Changes{
		Node: l.cfg.Node, Config: l.cfg.File, Socket: l.cfg.Socket, DataDir: l.cfg.DataDir, Rollback: true,
	}}
	have, _ := l.agent.KnownServices(ctx) // without an agent, this node has no clients
	status, _ := l.agent.Status(ctx)
	first := r.cluster.Precedes(have.Services, status)
	follows := first != ""
	isAlone := status.Cluster.Survivor == l.cfg.Node && !follows
	mayLead := status.Cluster.Quorum && !follows
	isNeeded := isAlone || mayLead
	err := r.findKeepalived(ctx, file)
	// A node that joined later may have no keepalived. It only leaves: after another node has begun, or the cluster is gone.
	hasNone := errors.Is(err, keepalived.ErrMissing) || errors.Is(err, fs.ErrNotExist)
	if err != nil && (!hasNone || isNeeded) {
		return err
	}
	leads := mayLead && r.changes.Stopped && len(have.Services) > 0
	r.changes.IsFinal = r.cluster.Fault(status) != nil
	if err := r.plan(file, have.Services, status, leads); err != nil {
		return err
	}
	if !l.yes {
		if err := l.confirm("Go on?"); err != nil {
			return err
		}
	}
	ctx, stop := holdSignals(ctx)
	defer stop()
	if leads {
		return r.lead(ctx, cutover.SharesOf(have.Services, status))
	}
	if follows {
		return r.follow(ctx, first)
	}
	return r.handBack(isAlone)
}

// findKeepalived adds what keepalived will serve to the changes.
func (r *returning) findKeepalived(ctx context.Context, file string) error {
	daemon, err := keepalived.Find(ctx)
	if err != nil {
		return err
	}
	old, err := daemon.Import(file)
	if err != nil {
		return err
	}
	r.changes.Services, r.changes.Advert, r.changes.Stopped = old.Config.Services, old.Advert, !daemon.Runs
	r.backupScripts = old.BackupScripts
	return nil
}

// plan says what will happen, or why clients would suffer from it.
func (r *returning) plan(file string, services []cluster.Definition, status api.Status, leads bool) error {
	if len(r.changes.Services) == 0 {
		fmt.Fprintf(r.stdout, "%s has no keepalived with %s, and will serve nothing. Its agent will be stopped, and its state in %s erased.\n",
			r.cfg.Node, file, r.cfg.DataDir)
		return nil
	}
	for _, d := range services {
		if !slices.ContainsFunc(r.changes.Services, func(k cluster.Definition) bool { return k.Address.Addr() == d.Address.Addr() }) {
			return hint.Add(fmt.Errorf("keepalived would not serve %s, the address of %s", d.Address.Addr(), d.Name),
				"add the address to keepalived's config, or run `earshot service remove "+d.Name+"`")
		}
	}
	if !leads {
		if status.Cluster.Survivor == r.cfg.Node {
			defer r.warnOfRestart()
		}
		fmt.Fprintf(r.stdout, "%s will run keepalived again. Its agent will be stopped, and its state in %s erased.\n", r.cfg.Node, r.cfg.DataDir)
		return nil
	}
	if err := r.cluster.CheckFit(status); err != nil && !r.now {
		return err
	}
	fmt.Fprintf(r.stdout, "%s will get all clients, and hand the virtual IPs to its keepalived. Its agent will be stopped, and its state in %s erased.\n",
		r.cfg.Node, r.cfg.DataDir)
	if !r.now {
		fmt.Fprintln(r.stdout, "First it waits for the connections of the other nodes, up to the drain limit. A running ping counts as one. --now resets them.")
	}
	r.warnOfRestart()
	if fault := r.cluster.Fault(status); fault != nil {
		fmt.Fprintf(r.stdout, "warning: %v. If keepalived's check fails, too, nobody is served until that is repaired.\n", fault)
	}
	for _, n := range status.Nodes {
		if n.Gone() {
			fmt.Fprintf(r.stdout, "warning: %s is down. When it returns, its agent may serve beside keepalived: run this command there at once.\n", n.Name)
		}
	}
	return nil
}

// warnOfRestart is for the node that has the clients.
func (r *returning) warnOfRestart() {
	if len(r.backupScripts) > 0 && r.changes.Stopped {
		fmt.Fprintf(r.stdout, "warning: keepalived starts as a backup, and runs `%s`. If that stops the server, it restarts: its connections break, and clients are refused for about %v.\n",
			strings.Join(r.backupScripts, "`, `"), rollback.MasterDown*r.changes.Advert)
	}
}

// lead gives this node all clients, and then its keepalived, unless another node is faster with the same command.
func (r *returning) lead(ctx context.Context, before cutover.Shares) error {
	waiting := r.changes
	waiting.IsFirst, waiting.Draining, waiting.Before = true, true, before
	watchdog, err := cutover.StartWatchdog(waiting, r.stdout)
	if err != nil {
		return err
	}
	first, err := r.drainOthers(ctx)
	if err != nil && ctx.Err() != nil {
		err = hint.Add(errors.New("interrupted: Earshot serves as before"), "with --now, the command resets the connections of the other nodes")
	}
	if err != nil {
		return errors.Join(err, watchdog.Release())
	}
	if first != r.cfg.Node {
		_ = watchdog.Release() // it has nothing to undo
		return r.follow(ctx, first)
	}
	watchdog.Draining, watchdog.Serves = false, r.addresses()
	_ = watchdog.Update() // Release reports a watchdog that is gone
	return r.finish(watchdog)
}

// drainOthers returns the node that goes first.
func (r *returning) drainOthers(ctx context.Context) (first string, err error) {
	first, err = r.cluster.BeginRollback(ctx)
	if err != nil || first != r.cfg.Node {
		return first, err
	}
	if !r.now {
		if err := r.cluster.PinAllHere(ctx, r.sayLeft()); err != nil {
			return first, err
		}
	}
	return first, r.cluster.ExcludeOthers(ctx)
}

// follow goes back after the first node has.
func (r *returning) follow(ctx context.Context, first string) error {
	waits := sync.OnceFunc(func() {
		fmt.Fprintf(r.stdout, "waiting for %s, which goes first. If no command runs there, run this one there again.\n", first)
	})
	if err := r.cluster.AwaitEnd(ctx, first, waits); err != nil {
		return err
	}
	r.changes.IsFinal = true
	return r.handBack(false)
}

func (r *returning) addresses() (all []netip.Addr) {
	for _, d := range r.changes.Services {
		all = append(all, d.Address.Addr())
	}
	return all
}

// sayLeft reports a count of connections whenever it has halved.
func (r *returning) sayLeft() func(int) {
	said := 0
	return func(connections int) {
		if connections > 0 && (said == 0 || connections <= said/2) {
			fmt.Fprintf(r.stdout, "waiting for %s on the other nodes\n", render.Plural(connections, "connection"))
			said = connections
		}
	}
}

// handBack is for a node that need not drain the others.
func (r *returning) handBack(hasClients bool) error {
	if hasClients {
		r.changes.Serves = r.addresses()
	}
	watchdog, err := cutover.StartWatchdog(r.changes, r.stdout)
	if err != nil {
		return err
	}
	return r.finish(watchdog)
}

// finish has the watchdog do the rest, which must not be interrupted.
func (r *returning) finish(watchdog *cutover.Watchdog) error {
	if err := watchdog.Release(); err != nil {
		return err
	}
	fmt.Fprintf(r.stdout, "%s has left the cluster.\n", r.cfg.Node)
	if len(watchdog.Serves) > 0 {
		fmt.Fprintln(r.stdout, "There is no failover until you have run the same command on the other nodes.")
	}
	return nil
}
