// Package boot finds what would go wrong at this machine's next shutdown or boot, and names the cure.
package boot

import (
	"context"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/internal/units"
	"earshot/nft/spec"
)

// Check looks at a node with the services of cfg. It changes nothing.
func Check(ctx context.Context, cfg config.Config) []spec.Finding {
	systemd := units.Systemd{Ctl: units.Ctl}
	if !systemd.Runs() || !inSystemsNetwork() {
		return nil
	}
	sockets, _ := units.Sockets(cfg.Services) // setup.Inspect reports the error
	return machine{Systemd: systemd, cfg: cfg}.check(ctx, sockets)
}

// inSystemsNetwork is false in a network namespace of its own. The system's units and settings do not count there.
func inSystemsNetwork() bool {
	own, _ := os.Readlink("/proc/self/ns/net")
	first, _ := os.Readlink("/proc/1/ns/net")
	return own == first
}

type machine struct {
	units.Systemd
	cfg config.Config
}

func (m machine) check(ctx context.Context, sockets []units.Socket) []spec.Finding {
	agent, err := m.ShowOne(ctx, "ExecStart,MainPID", units.Agent)
	if err != nil {
		return unknown(err)
	}
	servers, err := m.Servers(ctx, sockets)
	if err != nil {
		return unknown(err)
	}
	if !m.startedBy(agent) || agent["MainPID"] == "0" {
		return nil
	}
	return m.order(ctx, servers)
}

// startedBy reports whether a unit is the one of this node. Another config is that of another agent.
func (m machine) startedBy(unit units.Properties) bool {
	file, _ := filepath.Abs(m.cfg.File)
	start := unit["ExecStart"]
	return strings.Contains(start, file+" ") || start != "" && file == config.DefaultFile && !strings.Contains(start, "--config")
}

func unknown(err error) []spec.Finding {
	return []spec.Finding{{Severity: spec.Warn, What: "cannot check the next boot", Err: err}}
}

var plainWord = regexp.MustCompile(`^[\w@%+=:,./-]+$`)

// quote makes a text one word for a shell.
func quote(text string) string {
	if plainWord.MatchString(text) {
		return text
	}
	return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'"
}

// addToUnit is the command that adds a line to the agent's unit for good.
func addToUnit(file, section, line string) string {
	const folder = "/etc/systemd/system/" + units.Agent + ".d"
	return "sudo mkdir -p " + folder + " && printf '%s\\n' " + quote(section) + " " + quote(line) +
		" | sudo tee -a " + folder + "/" + file + " && sudo systemctl daemon-reload"
}
