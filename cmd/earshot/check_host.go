package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strings"
	"syscall"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/render"
	"earshot/cmd/earshot/setup"
	"earshot/cmd/earshot/setup/stateful"
	"earshot/coordinator/api"
	"earshot/coordinator/netcheck"
	"earshot/coordinator/status"
	"earshot/nft"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// checkedConfig is the finding for a valid config.
func checkedConfig(cfg config.Config) netcheck.Finding {
	does := render.Plural(len(cfg.Services), "service")
	if cfg.Witness {
		does = "a witness"
	}
	return netcheck.Finding{Severity: spec.OK, What: fmt.Sprintf("%s: node %s, %s", cfg.File, cfg.Node, does)}
}

// configWarnings are the findings for a config's warnings. A service without an interface fails, as one with a mistyped
// interface does, unless the agent has found one by the cluster's definition.
func configWarnings(ctx context.Context, cfg config.Config) (findings []netcheck.Finding) {
	if len(cfg.Warnings) == 0 {
		return nil
	}
	have, _ := api.NewClient(cfg.Socket).KnownServices(ctx)
	for _, text := range cfg.Warnings {
		unserved := slices.ContainsFunc(cfg.Services, func(d cluster.Definition) bool {
			isAbout := strings.Contains(text, ": services."+d.Name+".interface: ")
			return isAbout && d.Interface == "" && have.Interfaces[d.Name] == "" && d.Allows(cfg.Node)
		})
		f := netcheck.Finding{Severity: spec.Warn, What: text}
		if unserved && !cfg.Witness {
			f.Severity, f.Mend = spec.Fail, "if the address is mistyped, correct it: `ip address` lists this machine's networks"
		}
		findings = append(findings, f)
	}
	return findings
}

// checkHost checks what the config names on this machine.
func checkHost(cfg config.Config) []spec.Finding {
	key := spec.Finding{What: "key file " + cfg.KeyFile, Severity: spec.OK}
	if _, err := config.ReadKey(cfg.KeyFile); err != nil {
		key = spec.Finding{What: "key file", Severity: spec.Fail, Err: err, Fix: hint.For(err)}
	} else if owner := ownerOf(cfg.KeyFile); owner != os.Geteuid() {
		key = spec.Finding{
			What: fmt.Sprintf("key file %s belongs to user %d: the agent of the systemd unit runs as root and cannot read it",
				cfg.KeyFile, owner),
			Severity: spec.Warn, Fix: "chown root " + cfg.KeyFile,
		}
	}
	listen := spec.Finding{What: "listen " + cfg.Listen, Severity: spec.OK}
	switch address, err := cfg.ResolveListen(); {
	case err != nil:
		listen = spec.Finding{What: "listen", Severity: spec.Fail, Err: err, Fix: hint.For(err)}
	case address != cfg.Listen:
		listen.What += " is " + address
	}
	findings := []spec.Finding{key, listen}
	if _, err := cfg.Weight.Read(); err != nil {
		findings = append(findings, spec.Finding{
			What: "weight", Severity: spec.Warn, Err: err,
			Fix: "write a number into the file; until then the node keeps its last weight, or 1",
		})
	}
	return findings
}

// withClusterServices is a config with the services that this node serves: the services in its file, and the ones that
// its agent has from the cluster. stored names the ones that go by the cluster's definition.
func withClusterServices(ctx context.Context, cfg config.Config) (_ config.Config, stored map[string]bool) {
	stored = cfg.Initial
	if have, err := api.NewClient(cfg.Socket).KnownServices(ctx); err == nil {
		cfg, _ = cfg.ByHand()
		stored = map[string]bool{}
		for _, d := range have.Services {
			inFile := slices.IndexFunc(cfg.Services, func(e cluster.Definition) bool { return e.Name == d.Name })
			d.Interface = have.Interfaces[d.Name]
			switch {
			case inFile < 0 && d.Interface != "":
				cfg.Services, stored[d.Name] = append(cfg.Services, d), true
			case inFile >= 0 && slices.Contains(cfg.Services[inFile].Implied, "role_by"):
				cfg.Services[inFile].RoleBy = d.RoleBy
			}
			if inFile >= 0 && cfg.Services[inFile].Interface != "" {
				cfg.Services[inFile].Interface = nft.InterfaceFor(d.Address.Addr(), cfg.Services[inFile].Interface)
			}
		}
	}
	// The config has a warning for a service without an interface.
	cfg.Services = slices.DeleteFunc(cfg.Services, func(d cluster.Definition) bool { return d.Interface == "" || !d.Allows(cfg.Node) })
	return cfg, stored
}

// unchecked finds services whose servers nobody checks.
func unchecked(ctx context.Context, cfg config.Config, stored map[string]bool) []spec.Finding {
	var findings []spec.Finding
	var adviser setup.Adviser
	for _, s := range cfg.Services {
		if f, due := undecidedRole(cfg, s, stored[s.Name]); due {
			findings = append(findings, f)
			continue // a check could keep the hook from ever starting the server
		}
		hasCheck := s.Checked() || len(cfg.Own[s.Name].Checks) > 0 || s.Follows != ""
		portsAreWatched := s.RoleBy == cluster.RoleByHook && len(s.Ports) > 0
		if cfg.Witness || hasCheck || portsAreWatched {
			continue
		}
		check, caveat := adviser.AdvisedCheck(ctx, s)
		fix := "add `check: " + check + "` to the service, and run `earshot reload`"
		if stored[s.Name] {
			fix = fmt.Sprintf("earshot service set %s check='%s'", s.Name, check)
		}
		findings = append(findings, spec.Finding{
			Service: s.Name, What: "no health check: a node whose server is dead goes on refusing its clients", Severity: spec.Warn,
			Fix: fix + caveat,
		})
	}
	return findings
}

// undecidedRole finds a service with one active node that does not say who decides that, or does not know of its hook.
func undecidedRole(cfg config.Config, s cluster.Definition, stored bool) (_ spec.Finding, due bool) {
	by := stateful.RoleBy(s, slices.Concat(cfg.Checks[s.Name], cfg.Own[s.Name].Checks), cfg.StartedByRole(s) && !s.Checked())
	f := spec.Finding{
		Service: s.Name, What: "role_by is not " + by + ": a dead server or a second primary may go unnoticed", Severity: spec.Warn,
		Fix: "add `role_by: " + by + "` to the service, and run `earshot apply`",
	}
	if stored {
		f.Fix = fmt.Sprintf("earshot service set %s role_by=%s", s.Name, by)
	}
	isGuess := slices.Contains(s.Implied, "role_by")
	if server := stateful.Likely(s.Ports...); isGuess && by == cluster.RoleByEarshot && server.Kind == stateful.Database && !cfg.Witness {
		f.What = "a replica of " + server.Name + " can become the active node, and take writes"
		f.Fix = "add a check that only the primary passes, or `role_by: earshot` if no node has a replica; then run `earshot apply`"
		return f, true
	}
	isOutdated := s.RoleBy == cluster.RoleByEarshot && (by == cluster.RoleByHook || by == cluster.RoleByDatabase && isGuess)
	return f, !cfg.Witness && s.OneActive() && s.Follows == "" && (s.RoleBy == "" || isOutdated)
}

// survivingDatabases finds those that two nodes would serve without a quorum. A third member rules that out.
func survivingDatabases(services []cluster.Definition, members int) (findings []spec.Finding) {
	for _, s := range services {
		if members == 2 && s.FollowsPrimary() && s.QuorumLoss == cluster.QuorumLossSurvive {
			findings = append(findings, spec.Finding{
				Service: s.Name, What: "with two nodes and quorum_loss: survive, a former primary that boots alone serves old data", Severity: spec.Warn,
				Fix: "add a witness: `earshot invite`, then `earshot join --witness` on any small machine",
			})
		}
	}
	return findings
}

// withoutGrace finds the cluster's services whose connections a hiccup would break. A file that says 0s means it.
func withoutGrace(ctx context.Context, cfg config.Config) (findings []spec.Finding) {
	have, err := api.NewClient(cfg.Socket).KnownServices(ctx)
	if err != nil {
		return nil // another finding says that no agent answers
	}
	for _, d := range have.Services {
		chosen := slices.ContainsFunc(cfg.Services, func(e cluster.Definition) bool { return e.Name == d.Name && e.Grace == cluster.NoGrace })
		tcp := len(d.Ports) == 0 || slices.ContainsFunc(d.Ports, func(port string) bool { return strings.HasPrefix(port, "tcp/") })
		if d.Grace == 0 && tcp && !chosen && (!d.OneActive() || d.HasOwnRole()) {
			findings = append(findings, spec.Finding{
				Service: d.Name, What: "grace is 0s: a node that freezes for a moment loses its connections", Severity: spec.Warn,
				Fix: fmt.Sprintf("earshot service set %s grace=%s", d.Name, cluster.KeyOf("grace").DefaultFor(d)),
			})
		}
	}
	return findings
}

// founderFinding warns of a node that would found a second cluster if it lost its disk.
func founderFinding(cfg config.Config, s api.Status) []netcheck.Finding {
	if !cfg.Form || nodesNamed(cfg) != 1 || len(s.Nodes) < 2 {
		return nil
	}
	return []netcheck.Finding{{
		Severity: spec.Warn, What: "peers names this node alone: if its disk is lost, it creates a second cluster (split brain)",
		Mend: "set `form: false`, or list other nodes in peers, too",
	}}
}

// xdpFinding says what the agent here does with the frames of other nodes' clients.
func xdpFinding(s api.Status) []netcheck.Finding {
	for _, n := range s.Nodes {
		what := status.XDPAdvice(n)
		if n.XDP {
			what = fmt.Sprintf("XDP drops the frames of other nodes' clients: %d a second", n.Foreign)
		}
		if n.Name == s.Cluster.Node && what != "" {
			return []netcheck.Finding{{Severity: spec.OK, What: what}}
		}
	}
	return nil
}

// troubleFinding says why the agent here has no leader.
func troubleFinding(t api.Trouble) netcheck.Finding {
	f := netcheck.Finding{Severity: spec.Fail, What: "no leader: " + strings.Join(t.Why, "; "), Mend: t.Next}
	if t.Kind == api.Starting {
		f.Severity = spec.Warn
	}
	return f
}

// voteFinding says whether the cluster can lose a node: by what the agent knows, or else by the config.
func voteFinding(cfg config.Config, s *api.Status) []netcheck.Finding {
	what, warning := "peers names "+render.Plural(nodesNamed(cfg), "node"), status.SizeWarning(nodesNamed(cfg), cfg.Services)
	if s != nil {
		what, warning = "the cluster has "+render.Plural(len(s.Nodes), "node"), status.VoteWarning(*s)
	}
	if warning == "" {
		return nil
	}
	return []netcheck.Finding{{Severity: spec.Warn, What: what + ": " + warning}}
}

// ownerOf returns the user ID of a file's owner, or this process's user ID if the owner is not
// known. Root can read every file, but not within the limits of the systemd unit.
func ownerOf(file string) int {
	if info, err := os.Stat(file); err == nil {
		if s, ok := info.Sys().(*syscall.Stat_t); ok {
			return int(s.Uid)
		}
	}
	return os.Geteuid()
}

// nodesNamed returns the number of nodes if the config seems to list all of them: then this
// node is among its peers. A shorter list only helps to find the cluster. The result is 0.
func nodesNamed(cfg config.Config) int {
	self, err := cfg.ResolveListen()
	if err != nil || !slices.Contains(cfg.Peers, self) {
		return 0
	}
	return len(cfg.Peers)
}
