// Package config reads a node's config file and the environment variables that go
// before it. keys.go has a table of all keys: each row leads from the file to the
// field of Config that the rest of the program reads.
package config

import (
	"errors"
	"os"
	"time"

	"earshot/cmd/earshot/hint"
	"earshot/coordinator/api"
	"earshot/coordinator/event/hook"
	"earshot/coordinator/leader/plan"
	"earshot/coordinator/readiness"
	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cluster"
)

const (
	DefaultFile    = "/etc/earshot/earshot.yaml"
	DefaultKeyFile = "/etc/earshot/key"
	DefaultDataDir = "/var/lib/earshot"
	defaultSocket  = "/run/earshot.sock"
	DefaultPort    = "7440"
)

// Config is a node's configuration. Every value is valid, and defaults are filled in.
type Config struct {
	// File is where the configuration was read from.
	File string
	// Text is the content of that file. Only LoadWithText sets it, also after an error.
	Text string
	// LastGood is the agent's flag. Fault is why the file was not used, if this is the last good config.
	LastGood bool
	Fault    error

	Node string
	// Listen is "192.168.56.11:7440" or "eth1:7440"; ResolveListen gives the address.
	Listen string
	// Peers are "host:port".
	Peers []string
	// Form: the node may create a cluster with its peers. Otherwise it only joins one.
	Form    bool
	KeyFile string
	DataDir string
	Socket  string
	// Witness: the node votes, and answers no clients.
	Witness bool
	// Lease is how long the node may answer without hearing from the leader.
	Lease time.Duration
	// RestartLease is how long the cluster waits for an agent that restarts.
	RestartLease time.Duration
	// WatchConfig: a change of the file is read at once.
	WatchConfig bool
	// KeepSYNs is how many SYNs a second the node keeps for the failover of another one.
	KeepSYNs int
	// IgnoreHandshakes: the node neither watches its clients' handshakes, nor takes part in test handshakes.
	IgnoreHandshakes bool
	// XDP: programs on the interfaces drop other nodes' frames.
	XDP bool
	// HTTP is where the status page and the metrics are, as Listen, or ":7441" for every address.
	// Empty: nowhere.
	HTTP string
	// HTTPNames are further host names that requests for the status page may have.
	HTTPNames []string
	Hooks     hook.Config
	Weight    Weight
	Damping   plan.Damping

	// Services are sorted by name.
	Services []cluster.Definition
	// Initial names the services with `initial: true`. Their entries only create them in the cluster.
	Initial map[string]bool
	// Own has the entries without an address: this node's keys for services of the cluster.
	Own map[string]readiness.OwnKeys
	// Prefer has the buckets that this node prefers, by service.
	Prefer map[string]string
	// Checks has the health checks of this node's own servers, by service.
	Checks map[string][]health.Spec
	// FallbackChecks count while no node passes Checks.
	FallbackChecks map[string][]health.Spec

	// Values has every key that has a value, such as "services.web.hash".
	Values map[string]api.Setting
	// Warnings are about values that are valid, but unusual.
	Warnings []string
}

// Load reads the file and the environment. All faults are reported at once, as an
// Error.
func Load(file string) (Config, error) {
	cfg, err := LoadWithText(file)
	cfg.Text = ""
	return cfg, err
}

// LoadWithText is Load for a caller that keeps a copy of the file.
func LoadWithText(file string) (Config, error) {
	data, err := readLimited(file)
	if err != nil {
		return Config{}, missing(file, err)
	}
	cfg, err := Parse(file, data)
	cfg.Text = string(data)
	return cfg, err
}

// Parse reads a config that is, or will be, in a file, with the environment.
func Parse(file string, data []byte) (Config, error) {
	l := newLoader(file)
	l.readFile(data)
	return l.nodeConfig()
}

// nodeConfig takes the file that was read for a node's config.
func (l *loader) nodeConfig() (Config, error) {
	if l.refused("") { // the file has no keys and values
		return Config{}, l.err()
	}
	l.readEnviron(os.Environ())
	cfg := Config{File: l.file}
	assign(l, &cfg, nodeKeys(), "")
	if l.refused("services") { // they may be very many
		return cfg, l.err()
	}
	cfg.Values, cfg.Warnings = l.settings(), l.warnings
	return cfg, l.err()
}

// missing is the error for a config file that cannot be read.
func missing(file string, err error) error {
	if path, ok := errors.AsType[*os.PathError](err); ok {
		err = path.Err
	}
	p := problem{where: file, text: err.Error()}
	if errors.Is(err, errTooLarge) {
		p.hint = "is this the right file? --config FILE names another"
	}
	if errors.Is(err, os.ErrNotExist) {
		p.hint = "`earshot init` and `earshot join` write it; for another file, say --config FILE"
	}
	return hint.Misuse(&Error{[]problem{p}})
}
