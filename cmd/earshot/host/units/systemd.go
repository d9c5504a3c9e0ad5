package units

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
)

// Agent is the unit that comes with the program.
const Agent = "earshot.service"

// Systemd is the system's service manager.
type Systemd struct {
	// Hooked returns the sockets of the servers that on_role stops, and whether it stops any. It may be nil.
	Hooked func() (sockets []Socket, hooks bool)
	// Ctl runs systemctl, and returns its output.
	Ctl func(ctx context.Context, args ...string) (string, error)
	// Root is put before each path. It is empty outside of tests.
	Root string
}

// Ctl runs systemctl for a command. The agent has its own way to start programs.
func Ctl(ctx context.Context, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, "systemctl", args...)
	// Ctrl-C must reach it only through ctx. Otherwise the caller could take its death for systemd's answer.
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return string(out), nil
}

// Runs reports whether systemd is process 1.
func (s Systemd) Runs() bool {
	_, err := os.Stat(s.path("/run/systemd/system"))
	return err == nil && s.cgroupOf("1") != ""
}

func (s Systemd) path(name string) string { return filepath.Join(s.Root, name) }

// Properties describe a unit. A property that has several lines keeps them.
type Properties map[string]string

// Show returns some properties of units, and their Id. A name may be a pattern.
func (s Systemd) Show(ctx context.Context, properties string, names ...string) ([]Properties, error) {
	if len(names) == 0 { // systemctl would show the manager
		return nil, nil
	}
	out, err := s.Ctl(ctx, append([]string{"show", "--property=Id," + properties, "--"}, names...)...)
	if err != nil {
		return nil, err
	}
	var all []Properties
	for block := range strings.SplitSeq(out, "\n\n") {
		p := Properties{}
		for line := range strings.Lines(block) {
			if key, value, ok := strings.Cut(line, "="); ok {
				p[key] = strings.TrimSpace(p[key] + "\n" + value)
			}
		}
		if p["Id"] != "" {
			all = append(all, p)
		}
	}
	return all, nil
}

// ShowOne is Show for one unit.
func (s Systemd) ShowOne(ctx context.Context, properties, name string) (Properties, error) {
	all, err := s.Show(ctx, properties, name)
	if err != nil {
		return nil, err
	}
	if len(all) != 1 {
		return nil, fmt.Errorf("systemctl does not show %s", name)
	}
	return all[0], nil
}

var (
	word    = regexp.MustCompile(`"(?:[^"\\]|\\.)*"|\S+`)
	escaped = regexp.MustCompile(`\\(.)`)
)

// List reads a property that is a list. systemctl quotes its items as for a shell.
func (p Properties) List(key string) []string {
	items := word.FindAllString(p[key], -1)
	for i, item := range items {
		if len(item) > 1 && item[0] == '"' {
			items[i] = escaped.ReplaceAllString(item[1:len(item)-1], "$1")
		}
	}
	return items
}
