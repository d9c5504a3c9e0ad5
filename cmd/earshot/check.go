package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/setup"
	"earshot/coordinator/api"
	"earshot/coordinator/netcheck"
	"earshot/nft/spec"
)

var (
	errCheck   = errors.New("this machine cannot run the node as configured")
	errNetwork = errors.New("check failed")
	errService = errors.New("a service cannot work: its clients are not served")
)

func (a *app) checkCommand() *cobra.Command {
	var file, vendor string
	var asJSON, verbose bool
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Check the config, the kernel and the network; change nothing",
		Long: `Check the config, and whether this machine's kernel can run it. If the agent runs, all
nodes exchange test frames, too: the result names the nodes that do not get all frames,
the reason, and how to fix it. It also asks this machine's servers at the virtual IP,
and names closed ports and what would fail at the next shutdown or boot.
It fails if the clients of a service are not served.
This takes some seconds and changes nothing.

With --for VENDOR the command prints how to set up a router or switch of that kind for
the addresses of the config. --for alone lists the kinds.`,
		Example: `  earshot check
  earshot check --json
  earshot check --for cisco-ios`,
		Args: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("for") {
				return cobra.MaximumNArgs(1)(cmd, args) // the vendor
			}
			return byUse(cmd, args)
		},
		RunE: a.does(func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("for") {
				if asJSON {
					return hint.Misusef("--for prints text, and does not work with --json")
				}
				return a.checkFor(cmd.Context(), file, append(args, vendor)[0])
			}
			return a.check(cmd.Context(), file, checkFormat{json: asJSON, folded: a.terminal.Interactive && !verbose})
		}),
	}
	a.configFlag(cmd, &file)
	cmd.Flags().BoolVar(&asJSON, "json", false, "print JSON (docs/cli-json.md)")
	cmd.Flags().BoolVar(&verbose, "verbose", false, "list each passed check on a terminal, too")
	cmd.Flags().StringVar(&vendor, "for", "", "print what this `vendor`'s router or switch needs")
	cmd.Flags().Lookup("for").NoOptDefVal = listVendors
	fixedCompletion(cmd, "for", vendors()...)
	return cmd
}

func (a *app) check(ctx context.Context, file string, format checkFormat) error {
	cfg, err := config.Load(file)
	if _, missing := os.Stat(file); missing != nil { // before the set-up the kernel is of interest
		r := checkup{}
		r.add(a.kernel.Probe(nil))
		r.noConfig = true
		return errors.Join(r.print(a.stdout, format), err)
	}
	if err != nil {
		return err
	}
	if err := checkAnswers(cfg.Socket); err != nil {
		return err
	}
	leads := missingLeads(ctx, cfg)
	warnings := configWarnings(ctx, cfg)
	cfg, stored := withClusterServices(ctx, cfg)
	r := checkup{Findings: []netcheck.Finding{checkedConfig(cfg)}}
	r.add(leads)
	r.Findings = append(r.Findings, warnings...)
	r.add(checkHost(cfg))
	r.add(unchecked(ctx, cfg, stored))
	r.add(withoutGrace(ctx, cfg))
	if !cfg.Witness { // a witness needs nothing in the kernel
		r.add(a.kernel.Probe(cfg.Services))
		r.add(setup.Inspect(ctx, cfg.Services))
	}
	r.add(a.checkBoot(ctx, cfg))
	here := netcheck.Worst(r.Findings)
	agent := api.NewClient(cfg.Socket)
	r.examine(ctx, agent)
	network := netcheck.Worst(r.Findings)
	s, err := settledStatus(ctx, agent)
	if err == nil && s.Cluster.Trouble == nil {
		r.Findings = append(r.Findings, servedFindings(s, r.macFaults)...)
	}
	if err == nil && s.Cluster.Quorum {
		r.Findings = append(r.Findings, slices.Concat(voteFinding(cfg, &s), founderFinding(cfg, s), xdpFinding(s), apartFindings(s), trapFindings(s))...)
		r.add(survivingDatabases(cfg.Services, len(s.Nodes)))
	} else if err == nil && s.Cluster.Trouble != nil { // then this node may know no other to test
		r.Findings = append(r.Findings, troubleFinding(*s.Cluster.Trouble))
	} else if !r.Agent {
		r.Findings = append(r.Findings, voteFinding(cfg, nil)...)
	}
	if err := r.print(a.stdout, format); err != nil {
		return err
	}
	switch {
	case here == spec.Fail:
		return errCheck
	case network != spec.Fail && netcheck.Worst(r.Findings) == spec.Fail && s.Cluster.Trouble == nil:
		return errService
	case netcheck.Worst(r.Findings) == spec.Fail:
		return errNetwork
	}
	return nil
}

func (r *checkup) add(findings []spec.Finding) {
	for _, f := range findings {
		r.Findings = append(r.Findings, netcheck.FromKernel(f))
	}
}

// examine adds what the nodes find in the network, if an agent runs here.
func (r *checkup) examine(ctx context.Context, agent *api.Client) {
	e, err := agent.Examine(ctx)
	switch {
	case errors.Is(err, api.ErrNoAgent):
		return
	case err != nil:
		r.Findings = append(r.Findings, netcheck.Finding{
			Severity: spec.Warn, What: "cannot check the network: " + err.Error(), Mend: hint.For(err),
		})
		return
	}
	r.Agent = true
	r.macFaults = netcheck.MACFaults(e.Reports)
	for i := range e.Reports {
		if e.Reports[i].Node == e.Node {
			e.Reports[i].Findings = nil // this command has looked itself
		}
	}
	r.Findings = append(r.Findings, netcheck.Analyse(e.Reports)...)
	if e.Untested > 0 {
		what := fmt.Sprintf("the test frames and handshakes were for a sample, and left out %d virtual IPs: each run takes others", e.Untested)
		r.Findings = append(r.Findings, netcheck.Finding{Severity: spec.OK, What: what})
	}
}
