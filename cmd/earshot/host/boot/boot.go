package boot

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/host/units"
	"earshot/internal/text/shell"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// Check looks at a node with the services of cfg.
func Check(ctx context.Context, cfg config.Config) []spec.Finding {
	m := here(cfg)
	return slices.Concat(m.units(ctx), m.binds(), m.firewall(ctx))
}

// Foresee is Check for a node that is not started yet.
func Foresee(ctx context.Context, cfg config.Config) []spec.Finding {
	m := here(cfg)
	return slices.Concat(m.binds(), m.firewall(ctx))
}

type machine struct {
	units.Systemd
	cfg     config.Config
	sockets []units.Socket
	// system is false in a network namespace of its own, where the system's units and settings do not count.
	system bool
}

func here(cfg config.Config) machine {
	if cfg.Witness {
		cfg.Services = nil
	}
	own, _ := os.Readlink("/proc/self/ns/net")
	first, _ := os.Readlink("/proc/1/ns/net")
	m := machine{Ctl: units.Ctl, cfg: cfg, system: own == first}
	m.sockets, _ = units.Sockets(cfg.Services) // setup.Inspect reports the error
	return m
}

func (m machine) hasSystemd() bool { return m.system && m.Runs() }

// units checks the units of the agent and of the servers.
func (m machine) units(ctx context.Context) []spec.Finding {
	if !m.hasSystemd() {
		return nil
	}
	agent, err := m.ShowOne(ctx, "ExecStart,MainPID,"+startProperties+","+sandboxProperties, units.Agent)
	if err != nil {
		return unknown(err)
	}
	if !m.startedBy(agent) {
		return nil
	}
	servers, err := m.Servers(ctx, slices.DeleteFunc(slices.Clone(m.sockets), func(s units.Socket) bool { // the boot does not start these
		return slices.ContainsFunc(m.cfg.Services, func(d cluster.Definition) bool { return m.cfg.StartedByRole(d) && s.Serves(d) })
	}))
	if err != nil {
		return unknown(err)
	}
	findings := slices.Concat(m.sandbox(agent), starts(agent), m.serversStart(ctx, servers))
	if agent["MainPID"] != "0" {
		findings = append(findings, m.order(ctx, servers)...)
	}
	return findings
}

// startedBy reports whether a unit runs this node's agent. A unit with another config runs another agent.
func (m machine) startedBy(unit units.Properties) bool {
	file, _ := filepath.Abs(m.cfg.File)
	start := unit["ExecStart"]
	return strings.Contains(start, " "+file+" ") || strings.Contains(start, "="+file+" ") ||
		start != "" && file == config.DefaultFile && !strings.Contains(start, "--config")
}

func (m machine) read(path string) string {
	text, _ := os.ReadFile(filepath.Join(m.Root, path))
	return string(text)
}

func unknown(err error) []spec.Finding {
	return []spec.Finding{{Severity: spec.Warn, What: "cannot check the next boot", Err: err}}
}

// addToUnit is the command that adds lines to the agent's unit for good.
func addToUnit(file string, lines ...string) string {
	const folder = "/etc/systemd/system/" + units.Agent + ".d"
	var command strings.Builder
	command.WriteString("sudo mkdir -p " + folder + " && printf '%s\\n'")
	for _, line := range lines {
		command.WriteString(" " + shell.Quote(line))
	}
	return command.String() + " | sudo tee -a " + folder + "/" + file + " && sudo systemctl daemon-reload"
}
