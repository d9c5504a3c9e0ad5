package config

import (
	"net/netip"
	"slices"
	"strconv"
	"time"

	"earshot/cmd/earshot/config/typed"
	"earshot/cmd/earshot/setup/stateful"
	"earshot/coordinator/event/hook"
	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cluster"
)

// besideActive has a key of a service go by rules O5 and O6 if the service has one active node.
func besideActive(k key[service]) key[service] {
	set, row := k.set, cluster.KeyOf(k.name)
	k.set = func(s *service, v value) {
		switch {
		case row.Applies(s.Definition) || v.loader.viper.Get(v.key) == nil:
		case row.OfRole:
			v.advise("set it there", "is that of %s, which this service follows", s.Follows)
		default:
			v.advise("leave it out, or use active: all", "is for nodes that share the clients, but the service has active: one")
		}
		set(s, v)
		s.Definition = s.Settled()
	}
	return k
}

// switched is the definition to which settings apply. If they change `active`, the keys that depend on it have
// their defaults. Only mac_mode stays unicast, which is known to work in this network.
func switched(d cluster.Definition, settings []string) cluster.Definition {
	one := d.OneActive()
	if i := slices.IndexFunc(settings, func(s string) bool { key, _, _ := CutSetting(s); return key == "active" }); i >= 0 {
		_, value, _ := CutSetting(settings[i])
		one = typed.Word(value) == cluster.ActiveOne
	}
	for _, s := range settings {
		if key, value, _ := CutSetting(s); key == "follows" {
			d.Follows = typed.Word(value)
			if d.Follows == cluster.KeyOf(key).None {
				d.Follows = ""
			}
			one = one || d.Follows != ""
		}
	}
	switch {
	case one == d.OneActive():
		return d
	case one:
		d.Active, d.QuorumLoss, d.Grace = cluster.ActiveOne, "", 0
		if d.RoleBy == "" {
			d.RoleBy, d.Implied = cluster.RoleByEarshot, []string{"role_by"}
		}
		return d.Settled()
	}
	usual := func(key string) string { return cluster.KeyOf(key).Default }
	d.Active, d.Fallback, d.OnFail, d.QuorumLoss = "", "", usual("on_fail"), usual("quorum_loss")
	d.RoleBy, d.Follows, d.Grace = "", "", 0
	d.Implied = []string{"udp_repeat", "move_when"}
	if d.UDPTimeout == 0 { // one active node may have a timeout, too
		d.Implied = append(d.Implied, "udp_timeout")
	}
	d.Drain, _ = time.ParseDuration(usual("drain"))
	d.Buckets, _ = strconv.Atoi(usual("buckets"))
	return d
}

// StartedByRole reports whether the service's server may be one that on_role starts and stops.
func (c Config) StartedByRole(d cluster.Definition) bool {
	return d.RoleBy == cluster.RoleByHook || d.OneActive() && len(c.Hooks.Commands[hook.Names()["on_role"]]) > 0
}

// refuseCheckOfVIP finds a check that would test the active node from all nodes, and could never pass without one.
func (v value) refuseCheckOfVIP(s *service) {
	for _, c := range s.check {
		if host, err := netip.ParseAddr(c.Server()); err == nil && host == s.Address.Addr() && s.OneActive() {
			v.advise("test 127.0.0.1 or "+health.ThisNode, "tests %s, but with active: one a standby does not have that address", host)
		}
	}
}

// follows also stands for active: one.
func (v value) follows(s *service) {
	s.Follows = v.text()
	if s.Follows == "" {
		return
	}
	if err := CheckServiceName(s.Follows); err != nil {
		v.loader.reject(v.key, err)
	}
	if v.loader.viper.Get(serviceKey(s.Name, "active")) == nil {
		s.Active = cluster.ActiveOne
	}
}

// roleBy gives a service with one active node a value even if the key is missing, because its grace depends on that.
// guessRoleBy has the last word. "none" is for a service that the cluster has stored without one.
func (v value) roleBy(s *service) {
	switch {
	case !v.given() && s.OneActive() && s.Follows == "":
		s.RoleBy, s.Implied = cluster.RoleByEarshot, append(s.Implied, "role_by")
	case v.given() && typed.Word(v.text()) != cluster.KeyOf("role_by").None:
		s.RoleBy = v.oneOf(cluster.RoleByEarshot, cluster.RoleByHook, cluster.RoleByDatabase)
	}
}

// guessRoleBy goes by the checks if the key is missing. hooked: the node has the hook on_role.
func (s *service) guessRoleBy(hooked bool) {
	if slices.Contains(s.Implied, "role_by") {
		s.RoleBy = stateful.RoleBy(s.Definition, s.check, hooked && len(s.check) == 0)
	}
}
