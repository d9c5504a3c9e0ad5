package setup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/importer"
	"earshot/cmd/earshot/internal/cutover"
	"earshot/cmd/earshot/internal/keepalived"
	"earshot/coordinator/api"
	"earshot/coordinator/netcheck"
	"earshot/internal/shell"
	"earshot/raftstore/transport"
)

// From names the keepalived whose virtual IPs a new cluster takes over. Package cutover says how.
type From struct {
	File string // keepalived.conf
	// Edited is the operator's version of the imported config, or "".
	Edited string
	// Nodes counts the machines that run keepalived; 0 for those that File names, or else two.
	Nodes int
	// Servers are ports at which the master has further servers. A backup must have them, too.
	Servers []string
	// Confirm asks the operator whether to go on.
	Confirm func() error
}

// A migration is this machine's part in it.
type migration struct {
	Machine
	from   From
	daemon keepalived.Daemon
	old    importer.Takeover
	// node has the config's keys other than services, and cfg the services with their checks.
	node file
	cfg  config.Config
	// edited is the text of From.Edited. The operator has settled all TODOs in it.
	edited []byte
	todo   []string
	// unchecked are the master's servers that no service names. All nodes will get their clients, too.
	unchecked []string
}

// InitFrom makes keepalived's master the first node of a new cluster. It returns when the backups have joined, and the
// cluster serves.
func (m Machine) InitFrom(ctx context.Context, from From) error {
	g, err := m.migration(ctx, from)
	if err != nil {
		return err
	}
	if len(g.held()) == 0 {
		return hint.Add(errors.New("this machine has none of keepalived's virtual IPs"), "run this command on the master. It prints the line for each backup")
	}
	err = g.planFirst()
	if err == nil {
		err = g.review(ctx)
	}
	if err != nil {
		return err
	}
	g.warnOfOwnClients()
	backups := g.countBackups()
	if m.DryRun {
		fmt.Fprintf(m.Out, "\n%s", g.text(g.cfg))
		return nil
	}
	m.say("plan", "keepalived serves until each backup has joined. Then it is stopped and disabled, and Earshot takes over.")
	m.say("", "If a test fails, or you interrupt a command, keepalived serves again.")
	err = from.Confirm()
	if err != nil {
		return err
	}
	key, err := m.key()
	if err != nil {
		return err
	}
	return g.guarded(ctx, func(c changeover) error { return c.lead(ctx, key, backups) })
}

// JoinFrom makes one of keepalived's backups a node of the cluster that InitFrom has begun.
func (m Machine) JoinFrom(ctx context.Context, host, code string, from From) error {
	secret, err := parseCode(code)
	if err != nil {
		return err
	}
	g, err := m.migration(ctx, from)
	if err != nil {
		return err
	}
	look, w, err := call(ctx, secret, withPort(host))
	if err != nil {
		return err
	}
	look.Close()
	if !w.takesOver() {
		return hint.Add(fmt.Errorf("the cluster of %s does not wait for a keepalived", w.Node), "stop keepalived here, and join without --from")
	}
	err = g.planBackup(w, look.Local())
	if err == nil {
		err = g.review(ctx)
	}
	if err == nil {
		err = g.checkServers(w.Node)
	}
	if err != nil {
		return err
	}
	ownClients := g.warnOfOwnClients()
	if m.DryRun {
		fmt.Fprintf(m.Out, "\n%s", g.text(g.cfg))
		return nil
	}
	if ownClients > 0 {
		err = from.Confirm()
	}
	if err != nil {
		return err
	}
	visit, _, err := call(ctx, secret, withPort(host)) // the answer may have taken longer than a visit lasts
	if err != nil {
		return err
	}
	defer visit.Close()
	return g.guarded(ctx, func(c changeover) error { return c.follow(ctx, visit) })
}

// migration reads what keepalived does on this machine. It changes nothing.
func (m Machine) migration(ctx context.Context, from From) (g migration, err error) {
	m.Node, err = m.nodeName()
	if err != nil {
		return g, err
	}
	m.onTrial = true
	g = migration{Machine: m, from: from}
	g.daemon, err = keepalived.Find(ctx)
	if err != nil {
		return g, err
	}
	g.old, err = g.daemon.Import(from.File)
	if err != nil {
		return g, err
	}
	err = g.checkMachine(ctx)
	if err != nil {
		return g, err
	}
	return g, g.readEdited()
}

func (g migration) checkMachine(ctx context.Context) error {
	_, missing := os.Stat(g.Config)
	switch {
	case g.Idle || g.Config != config.DefaultFile:
		return hint.Misusef("--from starts %s, so it goes with neither --no-start nor --config", unit)
	case !hasUnit(ctx):
		return hint.Add(errors.New(unit+" is not installed"), "install the package, or run `make install`")
	case g.daemon.Runs && (missing == nil || g.hasState()):
		return hint.Add(errors.New("this machine has the config or the state of a node already"),
			"if an earlier attempt has left them, remove them with: "+rollbackCommand(g.from.File))
	case missing == nil:
		return hint.Add(errors.New("this machine is a node already"), "`earshot status` shows its cluster")
	case !g.daemon.Runs:
		return hint.Add(errors.New("keepalived does not run"), "start it, or "+keepalived.ByHand)
	}
	return nil
}

func rollbackCommand(file string) string { return "sudo earshot leave --to " + shell.Quote(file) }

// addresses are keepalived's virtual IPs.
func (g migration) addresses() []netip.Addr { return addressesOf(g.old.Config) }

func addressesOf(cfg config.Config) (all []netip.Addr) {
	for _, d := range cfg.Services {
		all = append(all, d.Address.Addr())
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.Compact(all)
}

// held are the virtual IPs that this machine has at present.
func (g migration) held() []netip.Addr {
	local, _ := net.InterfaceAddrs() // as in isLocal, but once for all: the takeover asks while clients wait
	return slices.DeleteFunc(g.addresses(), func(vip netip.Addr) bool { return !hasIP(local, vip) })
}

func listed(addresses []netip.Addr) string {
	var texts []string
	for _, a := range addresses {
		texts = append(texts, a.String())
	}
	return netcheck.Names(texts)
}

// countBackups says how many backups the master will wait for. They are silent in VRRP, so only the config or the operator knows.
func (g migration) countBackups() int {
	named := slices.DeleteFunc(slices.Clone(g.old.Machines), isLocal)
	switch {
	case g.from.Nodes > 0:
		g.say("nodes", "%d, with this machine", g.from.Nodes)
		return g.from.Nodes - 1
	case len(named) > 0:
		g.say("nodes", "this machine and %s", listed(named))
		return len(named)
	}
	g.say("nodes", "this machine and one backup. If more machines run keepalived, give their number with --nodes")
	return 1
}

// guarded runs the steps that change something. However they end, the guard leaves either keepalived or Earshot serving.
func (g migration) guarded(ctx context.Context, steps func(changeover) error) error {
	order := cutover.Order{
		Node: g.Node, Config: g.Config, Socket: config.AgentSocket(), DataDir: dataDir, Services: g.old.Config.Services, Advert: g.old.Advert,
	}
	for _, path := range []string{g.Config, g.keyFile()} {
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			order.Made = append(order.Made, path)
		}
	}
	guard, err := cutover.StartGuard(order, g.Out)
	if err != nil {
		return err
	}
	c := changeover{migration: g, guard: guard, cluster: cutover.Cluster{Agent: g.agent(), Node: g.Node}}
	failure := steps(c)
	if failure == nil {
		guard.Committed = true
		_ = guard.Update() // Release reports a guard that is gone
	}
	if failure != nil && ctx.Err() != nil {
		failure = errors.New("interrupted")
	}
	if failure != nil {
		g.say("undoing", "the migration")
	}
	err = guard.Release()
	switch {
	case failure == nil && err == nil, errors.Is(err, cutover.ErrCommitted):
		c.conclude(context.WithoutCancel(ctx))
		return nil
	case err != nil:
		return errors.Join(failure, err)
	}
	g.say("undone", "this machine is as it was, and keepalived runs")
	return failure
}

// invitation asks for the line that the backups run.
func (g migration) invitation(ctx context.Context, backups int) error {
	i, err := g.agent().Invite(ctx, api.InviteRequest{For: cutover.JoinLimit, Nodes: backups})
	if err != nil {
		return err
	}
	line := strings.Join([]string{"sudo earshot join", i.Host, i.Code, "--from", shell.Quote(g.from.File)}, " ")
	if len(g.unchecked) > 0 {
		line += " --servers " + strings.Join(g.unchecked, ",")
	}
	fmt.Fprintf(g.Out, "\nLeave this command running. On each backup, within 30 minutes:\n  %s\n\n", line)
	return nil
}

func parseCode(code string) (transport.Code, error) {
	secret, err := transport.ParseCode(code)
	if err != nil {
		return secret, hint.Add(hint.Misuse(err), "copy the whole line that `earshot invite` prints")
	}
	return secret, nil
}
