package config

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/event/hook"
	"earshot/coordinator/readiness/health"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// A key is a key of the config that gives a T one of its values.
type key[T any] struct {
	name string
	kind kind
	// fallback is the default. Keys without one are derived from other values, or
	// have to be given.
	fallback string
	// effect says how a change takes effect.
	effect api.Effect
	// set gives the value to its place. It is called in the order of the table.
	set func(*T, value)
}

// nodeKeys are the keys at the top of the file.
func nodeKeys() []key[Config] {
	return []key[Config]{
		{name: "node", kind: word, set: func(c *Config, v value) { c.Node = v.nodeName() }},
		{name: "listen", kind: text, set: func(c *Config, v value) { c.Listen = v.listen() }},
		{name: "peers", kind: list, set: func(c *Config, v value) { c.Peers = v.peers() }},
		{name: "form", kind: truth, fallback: "true",
			set: func(c *Config, v value) { c.Form = v.truth() }},
		{name: "key_file", kind: text, fallback: DefaultKeyFile,
			set: func(c *Config, v value) { c.KeyFile = v.path() }},
		{name: "data_dir", kind: text, fallback: DefaultDataDir,
			set: func(c *Config, v value) { c.DataDir = v.path() }},
		{name: "socket", kind: text, fallback: defaultSocket,
			set: func(c *Config, v value) { c.Socket = v.socketPath() }},
		{name: "lease", kind: duration, fallback: "300ms",
			set: func(c *Config, v value) { c.Lease = v.lease() }},
		{name: "restart_lease", kind: duration, fallback: "10s",
			set: func(c *Config, v value) { c.RestartLease = v.between(0, 10*time.Minute) }},
		{name: "role", kind: word, fallback: api.RoleNode,
			set: func(c *Config, v value) { c.Witness = v.oneOf(api.RoleNode, api.RoleWitness) == api.RoleWitness }},
		{name: "weight", kind: numberOrText, fallback: "1", effect: api.AfterReload,
			set: func(c *Config, v value) { c.Weight = v.weight() }},
		{name: "watch_config", kind: truth, fallback: "false",
			set: func(c *Config, v value) { c.WatchConfig = v.truth() }},
		{name: "watch_handshakes", kind: truth, fallback: "true",
			set: func(c *Config, v value) { c.IgnoreHandshakes = !v.truth() }},
		{name: "keep_syns", kind: numberOrText, fallback: strconv.Itoa(defaultKeepSYNs),
			set: func(c *Config, v value) { c.KeepSYNs = v.keepSYNs() }},
		{name: "xdp", kind: truth, fallback: "false",
			set: func(c *Config, v value) { c.XDP = v.truth() }},
		{name: "http", kind: text, effect: api.AfterReload,
			set: func(c *Config, v value) { c.HTTP = v.http() }},
		{name: "http_names", kind: list, effect: api.AfterReload,
			set: func(c *Config, v value) { c.HTTPNames = v.httpNames() }},
		{name: "hook_timeout", kind: duration, fallback: hook.DefaultTimeout.String(), effect: api.AfterReload,
			set: func(c *Config, v value) {
				c.Hooks.Timeout = v.between(100*time.Millisecond, 10*time.Minute)
				c.Hooks.DefaultChosen = c.Hooks.Timeout == hook.DefaultTimeout && v.loader.viper.Get(v.key) != nil
			}},
		{name: "hooks", kind: hooks, effect: api.AfterReload,
			set: func(c *Config, v value) { v.hooks(&c.Hooks) }},
		{name: "mature", kind: duration, fallback: "5s", effect: api.AfterReload,
			set: func(c *Config, v value) { c.Damping.Probation = v.between(0, 10*time.Minute) }},
		{name: "round", kind: duration, fallback: "1s", effect: api.AfterReload,
			set: func(c *Config, v value) { c.Damping.Round = v.between(0, time.Hour) }},
		{name: "moves_per_round", kind: number, effect: api.AfterReload,
			set: func(c *Config, v value) { c.Damping.MovesPerRound, c.Damping.ScaleMoves = v.movesPerRound() }},
		{name: "services", kind: services, set: func(c *Config, v value) { v.services(c) }},
	}
}

// movesPerRound returns the limit, and whether it grows with the map. Only the default does.
func (v value) movesPerRound() (moves int, scales bool) {
	const defaultMoves = 256
	if !v.given() {
		return defaultMoves, true
	}
	return v.number(0, hashmode.MaxBuckets), false
}

// hookKeys are the keys below hooks.
func hookKeys() []key[hook.Config] {
	var keys []key[hook.Config]
	types := hook.Names()
	for _, name := range slices.Sorted(maps.Keys(types)) {
		keys = append(keys, key[hook.Config]{name: name, kind: textOrList, set: func(h *hook.Config, v value) {
			if v.given() {
				h.Commands[types[name]] = v.command()
			}
		}})
	}
	return keys
}

// service is a service as one node's config has it.
type service struct {
	cluster.Definition
	prefer               string
	initial              bool
	check, fallbackCheck []health.Spec
}

// serviceKeys are the keys of each service. The keys that the cluster stores have their defaults in package cluster.
func serviceKeys() []key[service] {
	ofCluster := func(name string, k kind, set func(*service, value)) key[service] {
		return key[service]{name: name, kind: k, fallback: cluster.KeyOf(name).Default, effect: api.AfterApply, set: set}
	}
	// Without a value in the file, a service keeps the one that the cluster has.
	leftToCluster := func(name string, set func(*service, value)) key[service] {
		return key[service]{name: name, kind: word, effect: api.AfterApply, set: set}
	}
	keys := []key[service]{
		ofCluster("address", address, func(s *service, v value) { s.Address = v.address() }),
		{name: "interface", kind: text, effect: api.AfterReload,
			set: func(s *service, v value) { s.Interface = v.interfaceName(s.Address.Addr()) }},
		ofCluster("active", word, func(s *service, v value) { s.Active = v.unless(cluster.ActiveAll, cluster.ActiveOne) }),
		ofCluster("follows", word, func(s *service, v value) { v.follows(s) }),
		ofCluster("role_by", word, func(s *service, v value) { v.roleBy(s) }),
		ofCluster("hash", word, func(s *service, v value) { s.Hash = v.hash() }),
		ofCluster("prefix", number, func(s *service, v value) { s.Prefix = v.prefix(s.Address.Addr(), s.Hash) }),
		ofCluster("ports", ports, func(s *service, v value) { s.Ports = v.ports() }),
		ofCluster("buckets", number, func(s *service, v value) { s.Buckets = v.number(1, hashmode.MaxBuckets) }),
		ofCluster("mac_mode", word, func(s *service, v value) { s.MACMode = v.oneOf(macMulticast, macStealth, cluster.MACModeUnicast) }),
		ofCluster("mac", text, func(s *service, v value) { s.MAC = v.mac(s.Address, s.MACMode) }),
		ofCluster("drain", duration, func(s *service, v value) { s.Drain = v.drain() }),
		{name: "grace", kind: duration, effect: api.AfterApply, set: func(s *service, v value) { s.Grace = v.grace() }},
		leftToCluster("on_fail", func(s *service, v value) { s.OnFail = v.onFail() }),
		leftToCluster("quorum_loss", func(s *service, v value) { s.QuorumLoss = v.quorumLoss(s.Definition) }),
		ofCluster("udp_repeat", truth, func(s *service, v value) {
			s.UDPRepeat = v.orByPorts(s, "udp_repeat").truth()
		}),
		ofCluster("udp_timeout", duration, func(s *service, v value) {
			s.UDPTimeout = v.orByPorts(s, "udp_timeout").udpTimeout(s.Definition)
		}),
		ofCluster("nodes", list, func(s *service, v value) { s.Nodes = v.nodes() }),
	}
	for _, k := range cluster.Keys() {
		if k.Other != "" && k.Name != "active" {
			keys = append(keys, ofCluster(k.Name, word, func(s *service, v value) {
				if other := v.orByPorts(s, k.Name).unless(k.Default, k.Other); other != "" {
					k.Set(&s.Definition, other)
					v.checkSwitch(k.Name, s.Definition)
				}
			}))
		}
	}
	keys = append(keys, []key[service]{
		{name: "initial", kind: truth, fallback: "false", effect: api.AfterReload,
			set: func(s *service, v value) { s.initial = v.truth() }},
		{name: "prefer", kind: list, effect: api.AfterReload,
			set: func(s *service, v value) { s.prefer = v.prefer(s.Buckets) }},
		{name: "check", kind: checks, effect: api.AfterReload,
			set: func(s *service, v value) { s.check = v.checks(); v.refuseCheckOfVIP(s) }},
		{name: "fallback_check", kind: checks, effect: api.AfterReload,
			set: func(s *service, v value) { s.fallbackCheck = v.fallbackChecks(s.check) }},
	}...)
	for i := range keys {
		keys[i] = besideActive(keys[i])
	}
	return keys
}

// checkKeys are the keys of each health check. Package health knows their defaults,
// and which of them go together.
func checkKeys() []key[health.Spec] {
	keys := []key[health.Spec]{
		{name: "address", kind: text, set: func(s *health.Spec, v value) { s.Address = v.text() }},
		{name: "name", kind: text, set: func(s *health.Spec, v value) { s.Name = v.text() }},
		{name: "type", kind: text, set: func(s *health.Spec, v value) { s.Type = v.text() }},
		{name: "transport", kind: text, set: func(s *health.Spec, v value) { s.Transport = v.text() }},
		{name: "method", kind: text, set: func(s *health.Spec, v value) { s.Method = v.text() }},
		{name: "host", kind: text, set: func(s *health.Spec, v value) { s.Host = v.text() }},
		{name: "status", kind: numberOrText, set: func(s *health.Spec, v value) { s.Status = v.text() }},
		{name: "expect", kind: free, set: func(s *health.Spec, v value) { s.Expect = v.text() }},
		{name: "verify", kind: truth, set: func(s *health.Spec, v value) { s.Unproved = !v.truth() }},
		{name: "redirects", kind: truth, set: func(s *health.Spec, v value) { s.Redirects = v.truth() }},
		{name: "interval", kind: duration, set: func(s *health.Spec, v value) { s.Interval = v.someTime() }},
		{name: "timeout", kind: duration, set: func(s *health.Spec, v value) { s.Timeout = v.someTime() }},
		{name: "grace", kind: duration, set: func(s *health.Spec, v value) { s.Grace = v.duration() }},
		{name: "fall", kind: number, set: func(s *health.Spec, v value) { s.Fall = v.number(1, health.MaxCount) }},
		{name: "rise", kind: number, set: func(s *health.Spec, v value) { s.Rise = v.number(1, health.MaxCount) }},
	}
	for _, k := range health.Kinds() {
		of := text
		if k == "exec" {
			of = textOrList
		}
		keys = append(keys, key[health.Spec]{name: string(k), kind: of, set: func(s *health.Spec, v value) {
			s.Target, s.Command = v.target()
		}})
	}
	return keys
}
