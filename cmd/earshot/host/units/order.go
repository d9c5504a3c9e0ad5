package units

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// systemd stops units in the reverse of their order, so the agent is put after its servers. The drop-in is in
// /run: the agent may write there, and a boot never waits for a server because of it.
const dropIn = "50-earshot-servers.conf"

func (s Systemd) dropInOf(agent string) string {
	return s.path("/run/systemd/system/" + agent + ".d/" + dropIn)
}

// An Order says how the units of the servers stand to the agent's. Each is in one list.
type Order struct {
	Done    []string // they stop after the agent
	Missing []string // they stop together with it
	Later   []string // they start after it and so stop first; to order it after them would be a cycle

	later map[string]bool // all units that start after the agent
}

// Order looks at the order of the agent's unit. If the unit of a server is unknown, every active service
// counts as one.
func (s Systemd) Order(ctx context.Context, agent string, servers []Server) (o Order, err error) {
	var names []string
	for _, server := range servers {
		names = append(names, server.Units...)
	}
	own, err := s.ShowOne(ctx, "After,Before", agent)
	if err != nil {
		return o, err
	}
	o.later, err = s.startLater(ctx, own.List("Before"))
	if err != nil {
		return o, err
	}
	if slices.ContainsFunc(servers, Server.unknown) {
		all, err := s.Show(ctx, "ActiveState", "*.service")
		if err != nil {
			return o, err
		}
		for _, p := range all {
			if p["ActiveState"] == "active" && !o.later[p["Id"]] {
				names = append(names, p["Id"])
			}
		}
	}
	slices.Sort(names)
	after := own.List("After")
	for _, name := range slices.Compact(names) {
		switch {
		case name == own["Id"] || !unitName.MatchString(name):
		case o.later[name]:
			o.Later = append(o.Later, name)
		case slices.Contains(after, name):
			o.Done = append(o.Done, name)
		default:
			o.Missing = append(o.Missing, name)
		}
	}
	return o, nil
}

// startLater follows Before= from some units to its end.
func (s Systemd) startLater(ctx context.Context, next []string) (map[string]bool, error) {
	later := map[string]bool{}
	for len(next) > 0 {
		for _, name := range next {
			later[name] = true
		}
		shown, err := s.Show(ctx, "Before", next...)
		if err != nil {
			return nil, err
		}
		next = nil
		for _, p := range shown {
			next = append(next, slices.DeleteFunc(p.List("Before"), func(name string) bool { return later[name] })...)
		}
	}
	return later, nil
}

// ordered are the units in the agent's drop-in.
func (s Systemd) ordered(agent string) (names []string) {
	text, _ := os.ReadFile(s.dropInOf(agent))
	for line := range strings.Lines(string(text)) {
		if name, ok := strings.CutPrefix(strings.TrimSpace(line), "After="); ok {
			names = append(names, name)
		}
	}
	return names
}

// put writes the drop-in, and has systemd read it.
func (s Systemd) put(ctx context.Context, agent string, names []string) error {
	var text strings.Builder
	text.WriteString("# Written by the agent, which must stop before its servers. Changes are lost.\n[Unit]\n")
	for _, name := range names {
		text.WriteString("After=" + name + "\n")
	}
	path := s.dropInOf(agent)
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(path+".new", []byte(text.String()), 0o644); err != nil {
		return err
	}
	if err := os.Rename(path+".new", path); err != nil {
		return err
	}
	_, err := s.Ctl(ctx, "daemon-reload")
	return err
}

// Unorder removes the drop-in of an agent that has stopped.
func (s Systemd) Unorder(ctx context.Context, agent string) error {
	path := s.dropInOf(agent)
	os.Remove(path + ".new")
	if err := os.Remove(path); errors.Is(err, fs.ErrNotExist) {
		return nil
	} else if err != nil {
		return err
	}
	os.Remove(filepath.Dir(path)) // unless it has drop-ins of others
	_, err := s.Ctl(ctx, "daemon-reload")
	return err
}
