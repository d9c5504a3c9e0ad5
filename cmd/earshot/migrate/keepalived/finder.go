package keepalived

import (
	"cmp"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// defaultFile is the config that keepalived reads without --use-file.
const defaultFile = "/etc/keepalived/keepalived.conf"

// A Finder looks for a keepalived that runs, for the agent. It reads a config only once.
type Finder struct {
	root      string // of /run and /proc; "" outside tests
	read      run
	addresses []netip.Addr
}

// A run is one process with one version of its config.
type run struct {
	pid    string
	edited time.Time
}

// Addresses lists the virtual IPs in the config of the running keepalived.
func (f *Finder) Addresses() []netip.Addr {
	d, pid := f.running()
	if pid == "" {
		return nil
	}
	file := cmp.Or(d.option("-f", "--use-file"), defaultFile)
	info, err := os.Stat(file)
	if err != nil {
		return nil
	}
	if now := (run{pid, info.ModTime()}); now != f.read {
		old, _ := d.Import(file) // a config that cannot be migrated has no address
		f.read, f.addresses = now, nil
		for _, service := range old.Config.Services {
			f.addresses = append(f.addresses, service.Address.Addr())
		}
	}
	return slices.Clone(f.addresses)
}

// running goes by the PID file, which costs less than a question to systemd, and also shows a start by hand.
func (f *Finder) running() (_ Daemon, pid string) {
	for _, file := range []string{"/run/keepalived.pid", "/run/keepalived/keepalived.pid"} {
		text, err := os.ReadFile(f.root + file)
		if err != nil {
			continue
		}
		pid = strings.TrimSpace(string(text))
		line, _ := os.ReadFile(f.root + "/proc/" + pid + "/cmdline") // a killed process leaves its PID file
		arguments := strings.Split(string(line), "\x00")
		if filepath.Base(arguments[0]) == "keepalived" {
			return Daemon{Runs: true, arguments: arguments}, pid
		}
	}
	return Daemon{}, ""
}
