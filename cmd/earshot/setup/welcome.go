// Package setup makes a machine a node: it writes its files and starts its agent, for a new cluster
// (Init) or for one that has invited the machine (Join). InitFrom and JoinFrom do that in place of a running keepalived.
package setup

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/migrate/cutover"
	"earshot/nft"
	"earshot/raftstore/cluster"
)

// Welcome is what an invited machine learns of the cluster before it joins.
type Welcome struct {
	Node     string   `json:"node"` // that has invited it
	Nodes    []member `json:"nodes"`
	Lease    string   `json:"lease"`
	Services []offer  `json:"services"`
	Tuning   tuning   `json:"tuning"`
}

// tuning is what the inviting node's config sets beside the lease and the services.
type tuning struct {
	Shared map[string]string `json:"shared,omitempty"` // the values of sharedKeys
	Local  []string          `json:"local,omitempty"`  // keys that a new node does not get
}

// sharedKeys should be equal on all nodes.
func sharedKeys() []string { return []string{"restart_lease", "mature", "round", "moves_per_round"} }

// tuningOf reads the keys of a config that do not have their defaults.
func tuningOf(cfg config.Config) tuning {
	// The environment counts in both, so what it sets stays on its machine.
	usual, _ := config.Parse("", []byte("node: n\nlisten: 127.0.0.1\npeers: [127.0.0.1]\nrole: witness\n"))
	t := tuning{Shared: map[string]string{}}
	for _, key := range sharedKeys() {
		if cfg.Values[key] != usual.Values[key] {
			t.Shared[key] = cfg.Values[key].Text
		}
	}
	for _, key := range []string{"hooks", "hook_timeout", "weight", "xdp", "watch_config", "http_names"} {
		if cfg.Values[key] != usual.Values[key] {
			t.Local = append(t.Local, key)
		}
	}
	return t
}

// member is a node of the cluster.
type member struct {
	Name   string `json:"name"`
	Listen string `json:"listen"`
	Failed bool   `json:"failed,omitempty"`
}

// offer is a service with its lines in the config file, without the interface.
type offer struct {
	Name    string     `json:"name"`
	Address netip.Addr `json:"address"`
	Lines   []string   `json:"lines"`
	// Stored: the cluster's definition is complete, so the new node's config need not have the service.
	Stored bool `json:"stored,omitempty"`
	// Nodes are the only ones that serve it; none means all.
	Nodes []string `json:"nodes,omitempty"`
	// Own are the inviting node's own addresses on the service's interface. They lead a new node to its
	// interface if the virtual IP is in none of its networks.
	Own []netip.Addr `json:"own,omitempty"`
	// Interface is the inviting node's, if that has no address.
	Interface string `json:"interface,omitempty"`
}

// prefix is the virtual IP with the length of its network.
func (o offer) prefix() netip.Prefix {
	for _, line := range o.Lines {
		if p, err := netip.ParsePrefix(strings.Trim(strings.TrimPrefix(line, "address: "), `"`)); err == nil {
			return p
		}
	}
	return netip.PrefixFrom(o.Address, o.Address.BitLen())
}

// checkLines refuses a line that could add other keys to the new node's config.
func (o offer) checkLines() error {
	if strings.Contains(strings.Join(o.Lines, ""), "\n") {
		return fmt.Errorf("service %s: a line of its config has a line end", o.Name)
	}
	return nil
}

// NewWelcome describes the cluster. A service that the inviting node's config keeps by hand has
// the health checks of that file.
func NewWelcome(cfg config.Config, st *cluster.State) Welcome {
	w := Welcome{Node: cfg.Node, Lease: cfg.Lease.String(), Tuning: tuningOf(cfg)}
	all, _ := links() // the new node can do without
	for _, name := range st.NodeNames() {
		n := st.Nodes[name]
		w.Nodes = append(w.Nodes, member{Name: name, Listen: n.Listen, Failed: n.Failed})
	}
	for _, name := range st.ServiceNames() {
		d := st.Services[name].Definition
		o := offer{Name: name, Address: d.Address.Addr(), Lines: config.StoredLines(d), Stored: true, Nodes: d.Nodes}
		if i := slices.IndexFunc(cfg.Services, func(e cluster.Definition) bool { return e.Name == name }); i >= 0 {
			d.Interface = cmp.Or(cfg.Services[i].Interface, d.Interface)
			if !cfg.Initial[name] {
				o.Lines, o.Stored = config.Lines(d, cfg.Checks[name], cfg.FallbackChecks[name]), false
			}
		}
		if len(ownAddresses(all, st, d.Interface)) == 0 {
			d.Interface = nft.InterfaceFor(o.Address, d.Interface)
		}
		o.Own = ownAddresses(all, st, d.Interface)
		if len(o.Own) == 0 {
			o.Interface = d.Interface
		}
		w.Services = append(w.Services, o)
	}
	return w
}

// ownAddresses are the addresses of this machine on an interface.
func ownAddresses(all []link, st *cluster.State, iface string) (own []netip.Addr) {
	for _, l := range all {
		if l.name == iface {
			for _, p := range slices.Concat(l.networks, l.lone) {
				own = append(own, p.Addr())
			}
		}
	}
	for _, v := range st.Services {
		own = slices.DeleteFunc(own, func(ip netip.Addr) bool { return v.Address.Addr() == ip })
	}
	return own
}

// takesOver reports whether the cluster waits for keepalived's backups.
func (w Welcome) takesOver() bool {
	return slices.ContainsFunc(w.Services, func(s offer) bool { return cutover.Pending(s.Nodes) })
}

// host is the address at which the inviting node listens, or else its name.
func (w Welcome) host() string {
	for _, n := range w.Nodes {
		if host, _, err := net.SplitHostPort(n.Listen); err == nil && n.Name == w.Node {
			return host
		}
	}
	return w.Node
}

// WithoutPort writes the address of a node as people type it: without the default port, and then without
// the brackets of IPv6.
func WithoutPort(listen string) string {
	if host, port, err := net.SplitHostPort(listen); err == nil && port == config.DefaultPort {
		return host
	}
	return listen
}
