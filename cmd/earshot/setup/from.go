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
	"earshot/cmd/earshot/migrate/cutover"
	"earshot/cmd/earshot/migrate/importer"
	"earshot/cmd/earshot/migrate/keepalived"
	"earshot/coordinator/api"
	"earshot/coordinator/readiness/health"
	"earshot/internal/text/shell"
	"earshot/internal/text/words"
	"earshot/raftstore/transport"
)

// From names the keepalived whose virtual IPs a new cluster takes over. Package cutover says how.
type From struct {
	File string // keepalived.conf
	// Edited is the operator's version of the imported config, or "".
	Edited string
	// Nodes counts the machines that run keepalived; 0 for those that File names, or else two.
	Nodes int
	// OneActive: the site stays active/passive.
	OneActive bool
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
	// choices say what the master has found out about its servers.
	choices []choice
	// had are the virtual IPs that this machine had when the command began.
	had []netip.Addr
	// answered are requests that other machines have answered at their virtual IPs, by service.
	answered map[string][]health.Spec
}

// InitFrom makes keepalived's master the first node of a new cluster. It returns when the backups have joined, and the
// cluster serves.
func (m Machine) InitFrom(ctx context.Context, from From) error {
	mig, err := m.migration(ctx, from)
	if err != nil {
		return err
	}
	if len(mig.held()) == 0 {
		return hint.Add(errors.New("this machine has none of keepalived's virtual IPs"), "run this command on the master. It prints the line for each backup")
	}
	if err := mig.planFirst(ctx); err != nil {
		return err
	}
	if err := mig.review(ctx); err != nil {
		return err
	}
	mig.warnOfOwnClients()
	backups := mig.countBackups()
	mig.sayConsequences()
	if m.DryRun {
		fmt.Fprintf(m.Out, "\n%s", mig.text(mig.cfg))
		return nil
	}
	if err := from.Confirm(); err != nil {
		return err
	}
	key, err := m.key()
	if err != nil {
		return err
	}
	return mig.withWatchdog(ctx, func(c changeover) error { return c.lead(ctx, key, backups) })
}

// JoinFrom makes one of keepalived's backups a node of the cluster that InitFrom has begun.
func (m Machine) JoinFrom(ctx context.Context, host, code string, from From) error {
	secret, err := parseCode(code)
	if err != nil {
		return err
	}
	mig, err := m.migration(ctx, from)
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
	if err := mig.planBackup(w, look.Local()); err != nil {
		return err
	}
	if err := mig.review(ctx); err != nil {
		return err
	}
	if err := mig.checkServers(w.Node); err != nil {
		return err
	}
	ownClients := mig.warnOfOwnClients()
	if m.DryRun {
		fmt.Fprintf(m.Out, "\n%s", mig.text(mig.cfg))
		return nil
	}
	if ownClients > 0 {
		if err := from.Confirm(); err != nil {
			return err
		}
	}
	visit, _, err := call(ctx, secret, withPort(host)) // the answer may have taken longer than a visit lasts
	if err != nil {
		return err
	}
	defer visit.Close()
	return mig.withWatchdog(ctx, func(c changeover) error { return c.follow(ctx, visit) })
}

// migration reads what keepalived does on this machine. It changes nothing.
func (m Machine) migration(ctx context.Context, from From) (mig migration, err error) {
	m.Node, err = m.nodeName()
	if err != nil {
		return mig, err
	}
	m.onTrial = true
	mig = migration{Machine: m, from: from}
	mig.daemon, err = keepalived.Find(ctx)
	if err != nil {
		return mig, err
	}
	err = mig.importOld(from.OneActive)
	if err != nil {
		return mig, err
	}
	mig.had = mig.held()
	err = mig.checkMachine(ctx)
	if err != nil {
		return mig, err
	}
	return mig, mig.readEdited()
}

func (mig *migration) importOld(oneActive bool) (err error) {
	read := mig.daemon.Import
	if oneActive {
		read = mig.daemon.ImportAsOne
	}
	mig.old, err = read(mig.from.File)
	return err
}

func (mig migration) checkMachine(ctx context.Context) error {
	_, missing := os.Stat(mig.Config)
	switch {
	case mig.Idle || mig.Config != config.DefaultFile:
		return hint.Misusef("--from starts %s, so it goes with neither --no-start nor --config", unit)
	case !hasUnit(ctx):
		return hint.Add(errors.New(unit+" is not installed"), "install the package, or run `make install`")
	case mig.daemon.Runs && (missing == nil || mig.hasState()):
		return hint.Add(errors.New("this machine has the config or the state of a node already"),
			"if an earlier attempt has left them, remove them with: "+rollbackCommand(mig.from.File))
	case missing == nil:
		return hint.Add(errors.New("this machine is a node already"), "`earshot status` shows its cluster")
	case !mig.daemon.Runs:
		return hint.Add(errors.New("keepalived does not run"), "start it, or "+keepalived.ByHand)
	}
	return nil
}

func rollbackCommand(file string) string { return "sudo earshot leave --to " + shell.Quote(file) }

// addresses are keepalived's virtual IPs.
func (mig migration) addresses() []netip.Addr { return addressesOf(mig.old.Config) }

func addressesOf(cfg config.Config) (all []netip.Addr) {
	for _, d := range cfg.Services {
		all = append(all, d.Address.Addr())
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return slices.Compact(all)
}

// held are the virtual IPs that this machine has at present.
func (mig migration) held() []netip.Addr {
	local, _ := net.InterfaceAddrs() // as in isLocal, but once for all: the takeover asks while clients wait
	return slices.DeleteFunc(mig.addresses(), func(vip netip.Addr) bool { return !hasIP(local, vip) })
}

// preempted are the addresses with one active node that this machine takes back after an outage. A database decides that itself.
func (mig migration) preempted() (addresses []netip.Addr) {
	for _, d := range mig.cfg.Services {
		vip := d.Address.Addr()
		if d.OneActive() && !d.FollowsPrimary() && d.Follows == "" && slices.Contains(mig.had, vip) && slices.Contains(mig.old.Preempted, vip) {
			addresses = append(addresses, vip)
		}
	}
	return addresses
}

func listed(addresses []netip.Addr) string {
	var texts []string
	for _, a := range addresses {
		texts = append(texts, a.String())
	}
	return words.Names(texts)
}

// countBackups says how many backups the master will wait for. They are silent in VRRP, so only the config or the operator knows.
func (mig migration) countBackups() int {
	named := slices.DeleteFunc(slices.Clone(mig.old.Machines), isLocal)
	switch {
	case mig.from.Nodes > 0:
		mig.say("nodes", "%d, with this machine", mig.from.Nodes)
		if mig.from.Nodes <= len(named) {
			mig.warn("keepalived's config names more machines: "+listed(named)+". One that does not join would take the address, and reset all connections",
				"before it is on the network again, run `systemctl mask --now keepalived` there. Then add it with `earshot invite`")
		}
		return mig.from.Nodes - 1
	case len(named) > 0:
		mig.say("nodes", "this machine and %s", listed(named))
		return len(named)
	}
	mig.say("nodes", "this machine and one backup. If more machines run keepalived, give their number with --nodes")
	return 1
}

// withWatchdog runs the steps that change something. However they end, the watchdog leaves either keepalived or Earshot serving.
func (mig migration) withWatchdog(ctx context.Context, steps func(changeover) error) error {
	mig.answered = mig.askMaster(ctx)
	changes := cutover.Changes{
		Node: mig.Node, Config: mig.Config, Socket: config.AgentSocket(), DataDir: dataDir, Services: mig.old.Config.Services, Advert: mig.old.Advert,
		Preempted: mig.preempted(),
	}
	for _, path := range []string{mig.Config, mig.keyFile()} {
		if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) {
			changes.Made = append(changes.Made, path)
		}
	}
	watchdog, err := cutover.StartWatchdog(changes, mig.Out)
	if err != nil {
		return err
	}
	c := changeover{migration: mig, watchdog: watchdog, cluster: cutover.Cluster{Agent: mig.agent(), Node: mig.Node}}
	failure := steps(c)
	if failure == nil {
		watchdog.Committed = true
		_ = watchdog.Update() // Release reports a watchdog that is gone
	}
	if failure != nil && ctx.Err() != nil {
		failure = errors.New("interrupted")
	}
	if failure != nil {
		mig.say("undoing", "the migration")
	}
	err = watchdog.Release()
	switch {
	case failure == nil && err == nil, errors.Is(err, cutover.ErrCommitted):
		c.conclude(context.WithoutCancel(ctx))
		return nil
	case err != nil:
		return errors.Join(failure, err)
	}
	mig.say("undone", "this machine is as it was, and keepalived runs")
	return failure
}

// invitation asks for the line that the backups run.
func (mig migration) invitation(ctx context.Context, backups int) error {
	i, err := mig.agent().Invite(ctx, api.InviteRequest{For: cutover.JoinLimit, Nodes: backups})
	if err != nil {
		return err
	}
	line := strings.Join([]string{"sudo earshot join", i.Host, i.Code, "--from", shell.Quote(mig.from.File)}, " ")
	if len(mig.unchecked) > 0 {
		line += " --servers " + strings.Join(mig.unchecked, ",")
	}
	fmt.Fprintf(mig.Out, "\nLeave this command running. On each backup, within 30 minutes:\n  %s\n\n", line)
	return nil
}

func parseCode(code string) (transport.Code, error) {
	secret, err := transport.ParseCode(code)
	if err != nil {
		return secret, hint.Add(hint.Misuse(err), "copy the whole line that `earshot invite` prints")
	}
	return secret, nil
}
