package setup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/host/boot"
	"earshot/cmd/earshot/migrate/keepalived"
	"earshot/cmd/earshot/setup/stateful"
	"earshot/coordinator/readiness/health"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// This file shows the plan of a migration.

// review shows the plan, and stops at whatever the operator must settle first.
func (mig migration) review(ctx context.Context) error {
	if len(mig.held()) > 0 {
		mig.say("keepalived", "has %s on this machine", listed(mig.held()))
	} else {
		mig.say("keepalived", "is a backup on this machine")
	}
	for _, d := range mig.cfg.Services {
		mig.sayService(ctx, d)
	}
	for _, c := range mig.choices {
		if c.failsRequest {
			mig.warn(c.port+": "+c.about+". So a backup whose application is broken would not be noticed",
				"try each backup by hand. Or add --edited FILE, and write a check with the site's `host` and path")
		}
	}
	if len(mig.unchecked) > 0 {
		mig.say("unchecked", "%s: these servers also listen at a virtual IP. Their clients will be spread, too", strings.Join(mig.unchecked, " "))
	}
	for _, note := range slices.Concat(mig.old.Notes, keepalived.Notes(mig.cfg)) {
		mig.say("note", "%s", note)
	}
	err := mig.stopAtTODO()
	if err != nil {
		return err
	}
	cfg, err := config.Parse(mig.Config, mig.text(mig.cfg))
	if err != nil {
		return err
	}
	for _, f := range mig.Kernel.Probe(cfg.Services) {
		isKeepalived := errors.Is(f.Err, spec.ErrOwnAddress) || errors.Is(f.Err, spec.ErrAddressInUse)
		if fails(f) && !isKeepalived {
			return asFound(f, nil)
		}
	}
	err = mig.tryServers(ctx)
	if err != nil {
		return err
	}
	mig.report("", boot.Foresee(ctx, cfg))
	return boot.Reachable(ctx, cfg)
}

func (mig migration) sayService(ctx context.Context, d cluster.Definition) {
	vip, mode := d.Address.Addr(), "all nodes will serve it"
	if d.OneActive() {
		mode = "one node will serve at a time, and the takeover resets its connections"
	}
	mig.say("service", "%s at %s on %s, %s: %s", d.Name, vip, d.Interface, cmp.Or(strings.Join(d.Ports, " "), "all ports"), mode)
	for _, c := range mig.cfg.Checks[d.Name] {
		mig.say("check", "%s", inFull(c))
	}
	if slices.Contains(mig.preempted(), vip) {
		mig.say("note", "%s takes the address back after an outage, as its keepalived did. `earshot move --unpin %s` ends that", mig.Node, d.Name)
	}
	if server := findTargets(ctx, d.Address, d.Ports).stateful().server(); d.EarshotDecides() && server.Kind == stateful.Database {
		mig.note("a replica of "+server.Name+" can become the active node, too",
			fmt.Sprintf("let the address follow the primary, with role_by=database and a check that only the primary passes: see %q in docs/databases.md", recipeFor(server)))
	}
	if login := findTargets(ctx, d.Address, nil).login(); login != "" && isShared(d) && d.MACMode == cluster.MACModeUnicast {
		mig.sayReason(forLogins(login))
	}
	mig.sayFlooded(d)
}

// inFull is a check with its arguments. Its label hides them from other machines, but this is root's terminal.
func inFull(c health.Spec) string {
	return string(c.Kind) + " " + strings.Join(strings.Fields(c.Target+" "+strings.Join(c.Command, " ")), " ")
}

// sayConsequences has what the operator must know for the decision.
func (mig migration) sayConsequences() {
	mig.say("plan", "keepalived serves until each machine has passed the checks. Then it is stopped and masked, and Earshot takes over.")
	mig.say("", "If a test fails, or you interrupt a command, keepalived serves again. Later, a node that fails a check gives up its clients.")
	if slices.ContainsFunc(mig.cfg.Services, isShared) {
		mig.say("important", "The backups will serve clients, too. So files, uploads and sessions must be on all machines.")
		mig.say("", "Each machine will show the address: a cron job that looks for it runs on all, and SSH to it reaches any.")
		mig.say("", "To stay active/passive, answer no, and add active=one to this command.")
	}
}
