package importer

import (
	"cmp"
	"net/netip"
	"strings"

	"earshot/cmd/earshot/setup/stateful"
	"earshot/hashmode"
)

// resource is a primitive, template, group or clone of Pacemaker, from crm or from the CIB.
type resource struct {
	at           *line
	kind, name   string // the kind "ms" is a promotable clone
	agent        string // "IPaddr2", or "@NAME" of a template
	params, meta map[string]*attribute
	members      []string
	parent       *resource
	template     *resource
}

// attribute is a parameter or a meta attribute, and the word that has it.
type attribute struct {
	value string
	use   func()
}

// pacemaker has the resources of a cluster, and knows which of them run on the same machine.
type pacemaker struct {
	*draft
	resources []*resource
	byName    map[string]*resource
	nodes     []string
	bans      []ban
	writer    *resource         // the first with a single writer
	together  map[string]string // each name leads to another of its set; the last stands for the set
}

func newPacemaker(d *draft) *pacemaker {
	return &pacemaker{draft: d, byName: map[string]*resource{}, together: map[string]string{}}
}

func (p *pacemaker) define(at *line, kind, name string) *resource {
	r := &resource{at: at, kind: kind, name: name, params: map[string]*attribute{}, meta: map[string]*attribute{}}
	p.resources, p.byName[name] = append(p.resources, r), r
	return r
}

// set returns the name that stands for all resources that run with the named resource.
func (p *pacemaker) set(name string) string {
	root := name
	for p.together[root] != "" {
		root = p.together[root]
	}
	for name != root { // the next search is short
		name, p.together[name] = p.together[name], root
	}
	return root
}

func (p *pacemaker) colocate(names ...string) {
	for _, name := range names {
		if a, b := p.set(name), p.set(names[0]); a != b && a != "" && b != "" {
			p.together[a] = b
		}
	}
}

// param uses a parameter of the resource or of its template.
func (r *resource) param(name string) string {
	a := r.params[name]
	if a == nil && r.template != nil {
		a = r.template.params[name]
	}
	if a == nil {
		return ""
	}
	a.use()
	return a.value
}

// size is 0 for no resource.
func (r *resource) size() int {
	if r == nil {
		return 0
	}
	return r.at.size()
}

// chain returns the resource, its group and its clone.
func (r *resource) chain() []*resource {
	var all []*resource
	for ; r != nil && len(all) < 3; r = r.parent {
		all = append(all, r)
	}
	return all
}

// metaValue uses meta attributes of the resource and of what contains it. The innermost counts.
func (r *resource) metaValue(names ...string) string {
	value := ""
	for _, level := range r.chain() {
		for _, name := range names {
			if a := level.meta[name]; a != nil {
				a.use()
				value = cmp.Or(value, a.value)
			}
		}
	}
	return value
}

// several reports whether the resource is fully active on more than one machine.
func (r *resource) several() bool {
	chain := r.chain()
	top := chain[len(chain)-1]
	if top.kind == "ms" || isTrue(r.metaValue("promotable")) {
		return number(r.metaValue("promoted-max", "master-max"), 1) > 1
	}
	return top.kind == "clone" && r.metaValue("clone-max") != "1"
}

func (r *resource) isAddress() bool {
	ofVendor := strings.Contains(strings.ToLower(r.agent), "ipaddr") && r.params["ip"] != nil
	return r.kind == "primitive" && (addressAgent(r.agent) || ofVendor)
}

var addressAgent = isOneOf("IPaddr", "IPaddr2", "IPaddr3", "IPv6addr")

var storageAgent = isOneOf(strings.Fields("drbd drbddisk drbdlinks Filesystem LVM LVM-activate ZFS Raid1 mdraid ManageRAID ServeRAID LinuxSCSI ICP " +
	"exportfs nfsserver iscsi iSCSITarget iSCSILogicalUnit sfex sg_persist crypt")...) //nolint:misspell // agents are called so

// hasOneWriter reports data that belongs to one machine at a time, or a server with one primary.
func (r *resource) hasOneWriter() bool {
	chain := r.chain()
	promotable := chain[len(chain)-1].kind == "ms" || isTrue(r.metaValue("promotable"))
	hasData := stateful.Named(clean(r.agent), stateful.Database, stateful.Disk) != "" && !strings.Contains(r.agent, "proxy")
	singleServer := r.kind == "primitive" && !r.isAddress() && !r.several()
	writes := promotable || storageAgent(r.agent) || hasData
	return singleServer && writes
}

// companions is what runs on the same machine as an address.
type companions struct {
	writer  *resource
	disk    *resource
	web     *resource
	router  *resource
	context []string
	scripts []remark
	bans    []ban
}

// addresses imports the address resources, and says what to do with the others.
func (p *pacemaker) addresses() {
	p.link()
	sets := map[string]*companions{}
	for _, r := range p.resources {
		if sets[p.set(r.name)] == nil {
			sets[p.set(r.name)] = &companions{}
		}
		if r.kind == "primitive" && !r.isAddress() {
			p.otherResource(r, sets[p.set(r.name)])
		}
	}
	for _, b := range p.bans {
		if with := sets[p.set(b.resource)]; with != nil {
			with.bans = append(with.bans, b)
			p.explain(b.at, "this counts only for the nodes of an address that ran with the resource")
		}
	}
	balanced := p.byAddress()
	for _, r := range p.resources {
		if r.isAddress() && p.spend(r.template.size()) {
			p.addressResource(r, sets[p.set(r.name)], balanced)
		}
	}
	for _, r := range p.resources {
		p.useHarmless(r.at, r.params, "not needed: the agent adds and announces the address itself", "broadcast iflabel arp_interval arp_count "+
			"arp_count_refresh arp_bg arp_sender arp_mac send_arp_opts flush_routes run_arping nodad noprefixroute preferred_lft")
		p.useHarmless(r.at, r.meta, notPlaced, "clone-max clone-node-max globally-unique interleave notify ordered resource-stickiness priority "+
			"migration-threshold failure-timeout is-managed target-role master-max master-node-max promoted-max promoted-node-max promotable")
	}
}

// link connects resources with their templates, groups and clones.
func (p *pacemaker) link() {
	for _, r := range p.resources {
		if name, found := strings.CutPrefix(r.agent, "@"); found && p.byName[name] != nil {
			r.template = p.byName[name]
			r.agent = r.template.agent
		}
		for _, name := range r.members {
			p.colocate(r.name, name)
		}
	}
	parents := map[string]*resource{}
	for _, r := range p.resources {
		for _, name := range r.members {
			parents[name] = r
		}
	}
	for _, r := range p.resources {
		r.parent = parents[r.name]
	}
}

const (
	notPlaced = "not needed: every node serves, and starts its servers itself"
	atBoot    = "TODO: not imported: start it on every node at boot"
)

func (p *pacemaker) useHarmless(at *line, attributes map[string]*attribute, why, names string) {
	if at.settled || !at.isUsed(0) {
		return
	}
	for name := range strings.FieldsSeq(names) {
		if a := attributes[name]; a != nil {
			a.use()
			at.ignore(name, why)
		}
	}
}

// otherResource says what to do with a resource that is no address.
func (p *pacemaker) otherResource(r *resource, with *companions) {
	why := atBoot
	switch {
	case strings.HasPrefix(r.agent, "stonith"):
		why = "not imported: a node without a lease fences itself. Pacemaker needs fencing for what it keeps"
	case strings.Contains(strings.ToLower(r.agent), "ipaddr"):
		p.refuse(r.at, "%s has the agent %s, which the import does not know: write its service by hand", clean(r.name), clean(r.agent))
		return
	case r.hasOneWriter():
		p.writer = cmp.Or(p.writer, r)
		why, with.writer = "not imported: one machine at a time has this data, so Pacemaker has to keep it", cmp.Or(with.writer, r)
		if storageAgent(r.agent) {
			with.disk = cmp.Or(with.disk, r)
		}
	case storageAgent(r.agent) || r.agent == "controld" || r.agent == "o2cb" || r.agent == "clvm":
		why = "not imported: Earshot manages no storage. Keep Pacemaker for it, and check the mount with a file check"
	case r.agent == "IPsrcaddr" || r.agent == "Route":
		why, with.router = "not imported. "+noGateway, r
		p.routes(r.at, cmp.Or(r.param("ipaddress"), r.param("source")))
	case r.agent == "ldirectord":
		why = p.directorNote()
	case r.agent == "apache" || r.agent == "nginx":
		with.web = cmp.Or(with.web, r)
	}
	if !strings.HasPrefix(r.agent, "stonith") && len(with.context) < mostChecks {
		with.context = append(with.context, clean(r.agent))
		if why == atBoot && !r.several() {
			with.scripts = append(with.scripts, remark{r.at.file, r.at.span(), r.at.String(), startedByRole})
		}
	}
	p.explain(r.at, why)
}

// addressResource imports an IPaddr2 or one of its relatives.
func (p *pacemaker) addressResource(r *resource, with *companions, balanced map[netip.Addr][]*service) {
	address := cmp.Or(r.param("ip"), r.param("ipv6addr"))
	if with.disk != nil {
		p.refuseWriter(r.at, address, with.disk.name)
		return
	}
	if mask := cmp.Or(r.param("cidr_netmask"), r.param("netmask")); mask != "" {
		address += "/" + mask
	}
	ip, length, ok := p.address(r.at, address)
	if !ok {
		return
	}
	if isTrue(r.param("unique_clone_address")) {
		p.refuse(r.at, "%s has unique_clone_address: each machine has an address of its own", clean(r.name))
		return
	}
	if isTrue(r.param("lvs_support")) && balanced[ip] == nil {
		p.refuse(r.at, "%s has lvs_support, so it belongs to a director: import ldirectord.cf in the same call", clean(r.name))
		return
	}
	if !addressAgent(r.agent) {
		p.note(r.at, clean(r.agent), "TODO: this agent is taken for IPaddr2. If it does more than add the address, do that in the hook on_role")
	}
	iface, _, _ := strings.Cut(r.param("nic"), ":")
	if iface == "lo" {
		iface = ""
		p.note(r.at, clean(r.name), "TODO: on lo it is the hidden address of an LVS real server: remove that resource, and name the interface towards the clients")
	}
	v := &vip{at: r.at, name: r.name, address: ip, length: length, iface: iface, shared: r.several(), alone: true, quorum: true, scripts: with.scripts}
	v.placement = placement{p.nodes, with.bans}
	v.context = clean(r.name) + " " + strings.Join(with.context, " ")
	if v.shared {
		v.keys = [][2]string{{"hash", quoted(r.hashMode())}}
		v.keys = append(v.keys, p.clusterMAC(r.at, r.param("mac"))...)
	} else {
		v.group, v.started = "pacemaker "+p.set(r.name), len(with.scripts) > 0
	}
	if with.writer != nil {
		v.writer = "it goes with " + clean(with.writer.name) + ", which has a single writer"
		p.note(r.at, clean(r.name), "TODO: remove only this address from Pacemaker, and give its service a check that passes where Pacemaker runs the writer")
	}
	if strings.EqualFold(r.metaValue("target-role"), "Stopped") {
		v.doubt = "Not shared, because it was stopped (target-role):"
	}
	if with.writer == nil && p.writer != nil {
		p.note(r.at, clean(r.name), "TODO: the cluster has data with a single writer. No constraint ties this address to it: check that its servers do not need it")
	}
	if with.web != nil && with.writer == nil { // only the writer's check may select the active node
		v.checks = []string{p.webCheck(with.web, ip)}
	}
	if with.router != nil {
		p.routes(with.router.at, ip.String())
	}
	p.vips = append(p.vips, v)
}

// hashMode is for a cloned address. An IPaddr2 with one of the later parameters does not use the target CLUSTERIP. It
// hashes the source address alone, whatever clusterip_hash says.
func (r *resource) hashMode() string {
	mode := cmp.Or(r.param("clusterip_hash"), string(hashmode.SourceIPSourcePort))
	for _, name := range []string{"firewall", "hash_seed", "table", "chain", "mac_mangle"} {
		if r.param("clusterip_"+name) != "" {
			mode = string(hashmode.SourceIP)
		}
	}
	return mode
}

// webCheck tests the web server that runs with an address.
func (p *pacemaker) webCheck(r *resource, ip netip.Addr) string {
	url := r.param("statusurl")
	scheme, _, _ := strings.Cut(url, "://")
	if scheme != "http" && scheme != "https" || !p.spend(r.size()) {
		p.note(r.at, clean(r.name), "TODO: it has no statusurl, so the check only connects to port 80: correct the port, or write an http check")
		return "{" + tcpTest(loopback(ip.String()), "80") + "}"
	}
	test := scheme + ": " + quoted(strings.Replace(url, "//localhost", "//"+local, 1))
	if scheme == "https" {
		test += ", verify: false"
	}
	return "{" + test + expectPattern(r.param("testregex")) + "}"
}

// pacemakerWords are the statements of crm and the elements of the CIB that are not translated.
func pacemakerWords() vocabulary {
	return vocabulary{}.
		explained("not imported: add the own addresses of these nodes to peers", "node").
		explained("not imported: it configures Pacemaker itself", "property rsc_defaults op_defaults user role acl_target fencing_topology tag alert "+
			"crm_config acls fencing-topology tags alerts status").
		explained("not imported: any node may serve, and starts its servers itself. For a preferred node see weight in docs/config.md, and for some nodes alone see nodes",
			"order location rsc_order rsc_location").
		explained("not imported: Pacemaker has to keep it", "bundle rsc_ticket")
}
