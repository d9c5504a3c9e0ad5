package config

import (
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"earshot/cmd/earshot/config/typed"
	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cluster"
)

// services reads all services, by name. A file needs none: the cluster has them.
func (v value) services(c *Config) {
	l := v.loader
	tooMany := l.refuseTooMany(*c)
	if tooMany {
		return
	}
	c.Prefer = map[string]string{}
	c.Checks, c.FallbackChecks = map[string][]health.Spec{}, map[string][]health.Spec{}
	taken, owners := takenPorts{}, ownAddresses(c)
	for _, name := range slices.Sorted(slices.Values(l.services)) {
		if len(l.problems) > maxProblems {
			return
		}
		if l.hasOnlyOwnKeys(name) {
			l.readOwnKeys(c, name)
			continue
		}
		s := service{Name: name}
		before := len(l.problems)
		assign(l, &s, l.serviceKeys, serviceKey(name, ""))
		s.guessRoleBy(c.StartedByRole(s.Definition))
		if len(l.problems) == before {
			l.checkBeside(s.Definition, taken.rivals(s.Definition))
		}
		if whose := owners[s.Address.Addr()]; whose != "" {
			l.advise("choose an address that no machine has: all nodes will share it",
				serviceKey(name, "address"), "%s is %s", s.Address.Addr(), whose)
		}
		l.warnOfRedirect(s)
		taken.add(s.Definition)
		c.Services = append(c.Services, l.stored(s))
		if s.initial {
			if c.Initial == nil {
				c.Initial = map[string]bool{}
			}
			c.Initial[name] = true
		}
		if s.prefer != "" {
			c.Prefer[name] = s.prefer
		}
		if len(s.check) > 0 && !c.Witness { // a witness has no servers, but may have the nodes' file
			c.Checks[name] = s.check
		}
		if len(s.fallbackCheck) > 0 && !c.Witness {
			c.FallbackChecks[name] = s.fallbackCheck
		}
	}
}

// warnOfRedirect finds a program that tests the virtual IP. Unlike the agent's own checks, it is redirected.
func (l *loader) warnOfRedirect(s service) {
	vip := s.Address.Addr()
	if s.LocalClients != cluster.LocalClientsRedirect || !vip.IsValid() {
		return
	}
	names := regexp.MustCompile(`(?i)(^|[^0-9a-f.])` + regexp.QuoteMeta(vip.String()) + `($|[^0-9a-f.])`)
	for _, c := range slices.Concat(s.check, s.fallbackCheck) {
		if c.Kind == "exec" && names.MatchString(c.Target+" "+strings.Join(c.Command, " ")) {
			value{loader: l, key: serviceKey(s.Name, "local_clients")}.warn(
				"also redirects the program of a check, so another node's server would pass it: test 127.0.0.1 or this node's address, not %s", vip)
			return
		}
	}
}

// checkBeside refuses a service that contradicts one before it.
func (l *loader) checkBeside(d cluster.Definition, before []cluster.Definition) {
	others := map[string]cluster.Service{}
	for _, e := range before {
		others[e.Name] = cluster.Service{Definition: e}
		if d.Address.Addr() != e.Address.Addr() {
			continue
		}
		if d.Interface != e.Interface && d.Interface != "" && e.Interface != "" {
			l.refuse(serviceKey(d.Name, "interface"), "is %s, but service %s has the same address on %s",
				d.Interface, e.Name, e.Interface)
			return
		}
	}
	for _, e := range before {
		if d.Address.Addr() == e.Address.Addr() && (d.Ports == nil) != (e.Ports == nil) {
			all, some := d.Name, e.Name
			if d.Ports != nil {
				all, some = some, all
			}
			l.advise("name its ports", serviceKey(all, "ports"), "missing: so %s serves every port, those of service %s, too", all, some)
			return
		}
	}
	if err := d.Check(others); err != nil {
		l.refuse("services."+d.Name, "%s", strings.TrimPrefix(err.Error(), cluster.ErrDefinition.Error()+": "))
	}
}

// ownAddresses says in words whose the addresses of single nodes are. No service may have one.
func ownAddresses(c *Config) map[netip.Addr]string {
	all := map[netip.Addr]string{}
	add := func(listen, whose string) {
		host, _, _ := net.SplitHostPort(listen)
		if ip, err := netip.ParseAddr(host); err == nil { // it may be a name or an interface
			all[ip.Unmap()] = whose
		}
	}
	for _, peer := range c.Peers {
		add(peer, "the address of a peer")
	}
	add(c.Listen, "this node's own address")
	return all
}

// prefer reads the buckets that this node prefers.
func (v value) prefer(buckets int) string {
	if v.text() == "" {
		return ""
	}
	set, err := typed.Buckets(strings.Join(v.list(), ","), max(buckets, 1))
	if err != nil {
		v.loader.reject(v.key, err)
	}
	return set.String()
}

// nodes reads the names of the nodes that serve a service.
func (v value) nodes() []string {
	var names []string
	for _, name := range v.list() {
		if err := checkNodeName(typed.Word(name)); err != nil {
			v.loader.reject(v.key, err)
		}
		names = append(names, typed.Word(name))
	}
	if v.given() && len(names) == 0 {
		v.refuse("is empty; leave the key out to use every node")
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// orByPorts gives a key that the file lacks its default by the service's ports, if there is one, and notes that.
func (v value) orByPorts(s *service, name string) value {
	k := cluster.KeyOf(name)
	// A command that asks for such a service is refused. But a file may describe one that exists, and must stay valid.
	spreadsFTP := name == "move_when" && (s.Hash.SourcePort() || s.Balance == cluster.BalanceLoad) && !v.loader.isCommand
	if k.FollowsPorts(s.Definition) && !spreadsFTP && v.loader.viper.Get(v.key) == nil {
		v.raw, s.Implied = k.DefaultFor(s.Definition), append(s.Implied, name)
	}
	return v
}

// quorumLoss is empty if the file leaves it to the cluster.
func (v value) quorumLoss(d cluster.Definition) string {
	if !v.given() {
		return ""
	}
	word := v.oneOf(cluster.QuorumLossFence, cluster.QuorumLossSurvive, cluster.QuorumLossLastNode)
	if word == cluster.QuorumLossLastNode && d.OneActive() {
		v.advise("use fence or survive", "last_node does not go with active: one, because a partition would make several nodes active")
		return ""
	}
	return word
}

// onFail is empty if the file leaves it to the cluster.
func (v value) onFail() string {
	if !v.given() {
		return ""
	}
	return v.oneOf(cluster.OnFailDrain, cluster.OnFailCut, cluster.OnFailMoveUDP)
}

// checkSwitch refuses a switch that the keys before it make useless.
func (v value) checkSwitch(name string, d cluster.Definition) {
	switch {
	case name == "other_ports" && len(d.Ports) == 0:
		v.advise("name the service's ports", "closes nothing: a service without ports has all of them")
	case name == "move_when" && d.Hash.SourcePort():
		v.advise("use hash: sourceip, or move_when: now", "idle keeps the connections of a client on one node, but hash %s spreads them", d.Hash)
	case name == "move_when" && d.Balance == cluster.BalanceLoad:
		v.advise("use balance: even, or move_when: now", "idle moves only idle clients, but balance: load moves busy ones")
	}
}
