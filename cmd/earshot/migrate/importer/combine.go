package importer

import (
	"cmp"
	"net/netip"
	"slices"
	"strings"

	"earshot/cmd/earshot/setup/stateful"
	"earshot/raftstore/cluster"
)

// vip is an address that a failover cluster moves from machine to machine. If a load balancer in
// the files listens on it, it completes the services of that. Otherwise it becomes a service.
type vip struct {
	at      *line
	name    string
	address netip.Addr
	length  int
	iface   string
	keys    [][2]string
	checks  []string
	nodes   []*line // their first words are the addresses of the machines
	context string  // the names of what runs with the address
	shared  bool    // all machines served it already
	doubt   string  // why a service of its own is commented out
	writer  string  // why one machine at a time has to serve it, also behind a load balancer
	alone   bool    // nothing says that its servers can run on all machines
	quorum  bool    // the old cluster could fence a machine, or count votes
	routes  bool    // routes moved with it
	scripts []remark
	group   string // the addresses that have the same one moved together
	started bool   // the old cluster started its server

	placement placement
}

const writeAddress = "TODO: write the virtual IP, and uncomment the service."

// combine joins what the readers have found, also across formats.
func (d *draft) combine() {
	d.bindWildcards()
	for _, s := range d.services {
		s.weighWriter()
	}
	d.joinAffine()
	balanced := d.byAddress()
	for _, v := range d.vips {
		if !d.spend(8*len(v.context) + 1) { // several patterns search it
			return
		}
		for _, s := range balanced[v.address] {
			s.complete(v)
		}
		if balanced[v.address] == nil {
			d.ownService(v)
		}
	}
	d.findGateways(balanced)
	d.services = slices.DeleteFunc(d.services, func(s *service) bool { return d.exclusive[s.address] })
	d.addFloating()
	d.activateOne()
	neighbors := d.byAddress()
	for _, s := range d.services {
		if s.value("active") == "" {
			s.keepFTPTogether(len(neighbors[s.address]) == 1)
		}
		if s.writer != "" && s.value("active") == "" { // last_node would let an isolated node write, too
			s.set(s.from, "quorum_loss", cluster.QuorumLossSurvive)
		}
		s.doubtGateway()
		s.doubtOwnAddress()
		s.noteWeights()
		s.noteLocalClients()
		s.checkServers()
		s.closeOtherPorts(neighbors[s.address])
		s.noteChecks()
		s.noteIKE(neighbors[s.address])
	}
	d.noteGroups()
}

func (d *draft) byAddress() map[netip.Addr][]*service {
	all := map[netip.Addr][]*service{}
	for _, s := range d.services {
		all[s.address] = append(all[s.address], s)
	}
	return all
}

// bindWildcards gives the services that HAProxy has on every address to each virtual IP.
func (d *draft) bindWildcards() {
	taken := map[netip.Addr]map[string]bool{}
	take := func(s *service) {
		if taken[s.address] == nil {
			taken[s.address] = map[string]bool{}
		}
		for _, port := range s.portNames() {
			taken[s.address][port] = true
		}
	}
	var wildcards []*service
	for _, s := range d.services {
		take(s)
		if s.address.IsUnspecified() {
			wildcards = append(wildcards, s)
		}
	}
	var addresses []netip.Addr
	for _, v := range d.vips {
		if len(addresses) <= mostServices && !slices.Contains(addresses, v.address) {
			addresses = append(addresses, v.address)
		}
	}
	for _, w := range wildcards {
		// On Linux a socket on :: takes IPv4, too.
		fitting := slices.DeleteFunc(slices.Clone(addresses), func(ip netip.Addr) bool { return ip.Is6() && w.address.Is4() })
		if len(fitting) == 0 {
			w.doubt = strings.TrimSpace("HAProxy listens on every address. " + writeAddress + " " + w.doubt)
			continue
		}
		d.services = slices.DeleteFunc(d.services, func(s *service) bool { return s == w })
		for _, ip := range fitting {
			if !d.spend(len(w.ports)) {
				return
			}
			// A bind that names the address wins.
			ports := slices.DeleteFunc(w.portNames(), func(port string) bool { return taken[ip][port] })
			if len(ports) == 0 {
				continue
			}
			s := d.add(w.from, ip, ports...)
			if s == nil {
				break
			}
			s.inherit(w)
			take(s)
		}
	}
}

// inherit copies all but the address from another service.
func (s *service) inherit(w *service) {
	s.name, s.keys, s.nodes, s.direct, s.doubt, s.writer = w.name, slices.Clone(w.keys), w.nodes, w.direct, w.doubt, w.writer
	s.servers = slices.Clone(w.servers)
	s.setChecks(w.from, w.checks...)
	for _, r := range w.notes.list {
		if s.draft.spend(len(r.what) + 1) {
			s.notes.add(r)
		}
	}
}

// complete adds to the service of a load balancer what the failover cluster says of its address.
func (s *service) complete(v *vip) {
	s.bound = false
	s.place(v.at, v.iface, v.length)
	s.runsWith(v)
	if s.direct {
		if v.iface != "" {
			s.note(v.at, clean(v.iface), "TODO: this is the load balancer's interface: check its name on the real servers")
		}
		if len(v.checks) > 0 {
			s.note(v.at, clean(strings.Join(v.checks, ", ")), "left out: this tested the load balancer, and not the real servers")
		}
		if s.draft.spend(len(v.checks)) && dataStoreIn(v.context) != "" && len(s.nodes) < 2 {
			s.suspectWriter("a database or a broker runs with it")
		}
		return
	}
	s.addNodes(v)
	// A test of HAProxy's port also finds that it has ended. Unlike a process check, the cluster can store it.
	testsPort := len(s.checks) > 0 && (strings.HasPrefix(s.checks[0], "{tcp:") || strings.HasPrefix(s.checks[0], "{socket:"))
	for _, check := range v.checks {
		if test, _, _ := strings.Cut(strings.Trim(check, "{}"), ","); testsPort && test == "process: haproxy" {
			s.note(v.at, check, "left out: the check of HAProxy's port covers this")
			continue
		}
		if s.draft.spend(len(check)) && len(s.checks) <= mostChecks && !slices.Contains(s.checks, check) {
			s.checks = append(s.checks, check)
		}
	}
}

// runsWith takes over what moved with the address.
func (s *service) runsWith(v *vip) {
	if s.draft.spend(len(v.context) + 64*len(v.scripts)) {
		s.suspectWriter(v.writer)
		s.group, s.started = cmp.Or(s.group, v.group), s.started || v.started
		s.promoted = s.promoted || v.writer != ""
		s.noQuorum = !v.quorum && !s.direct
		s.database = s.database || stateful.Named(v.context, stateful.Database) != ""
		s.disk = s.disk || stateful.Named(v.context, stateful.Disk) != "" || diskWord.MatchString(v.context)
		s.scripts = append(s.scripts, v.scripts...)
	}
}

func (s *service) addNodes(v *vip) {
	s.keepOff(v.placement)
	for _, n := range v.nodes {
		if !s.draft.spend(len(n.key())) {
			return
		}
		s.node(n, n.key())
	}
}

// ownService makes a service with all ports of an address.
func (d *draft) ownService(v *vip) {
	s := d.add(v.at, v.address)
	if s == nil {
		return
	}
	if s.name == "" {
		s.name = v.name
	}
	s.place(v.at, v.iface, v.length)
	s.setChecks(v.at, v.checks...)
	s.addNodes(v)
	for _, k := range v.keys {
		s.set(v.at, k[0], k[1])
	}
	s.ftp = s.ftp || ftpServer.MatchString(v.context)
	if v.doubt != "" {
		s.doubt = v.doubt
	}
	s.runsWith(v)
	if v.shared {
		return
	}
	switch name := dataStoreIn(v.context); {
	case d.staysPassive:
		s.writer = byOperator
	case name != "":
		s.suspectWriter("the old config names " + name + " with it")
	case slices.ContainsFunc(v.checks, asksForPrimary):
		s.suspectWriter("its check seems to select a primary")
	case v.alone:
		s.suspectWriter("one machine at a time had this address")
	}
	if s.writer != "" {
		return
	}
	s.note(v.at, "", oneMachine)
	if len(s.checks) > 0 {
		s.set(v.at, "local_clients", "redirect")
	}
}

// floats reports that only a script knows the virtual IP.
func (d *draft) floats() bool { return len(d.floating) > 0 && len(d.vips) == 0 && len(d.missing) == 0 }

// addFloating drafts one service for such an address. It has all ports, also the ports of HAProxy's wildcards.
func (d *draft) addFloating() {
	if !d.floats() {
		return
	}
	d.services = slices.DeleteFunc(d.services, func(s *service) bool { return s.address.IsUnspecified() })
	for _, v := range d.floating {
		d.ownService(v)
	}
}

// checkServers says what keeps the real servers from being a cluster.
func (s *service) checkServers() {
	if s.machines() == 1 {
		s.note(s.from, "", oneServer)
	}
	if !s.direct || s.address.IsUnspecified() {
		return
	}
	subnet := subnetOf(s.address, s.length)
	why := "TODO: this server is outside " + subnet.String() + ". Connect it to that segment, or keep the load balancer"
	if s.length == 0 {
		why += ". If the subnet is larger, add its length to address"
	}
	for _, ip := range s.nodes {
		if !subnet.Contains(ip) {
			s.note(s.from, ip.String(), why)
		}
	}
}
