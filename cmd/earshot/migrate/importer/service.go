package importer

import (
	"cmp"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"earshot/cmd/earshot/config/typed"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

const (
	mostServices = cluster.MaxServices
	mostPorts    = 256 // ports and ranges of one service
	mostChecks   = 32  // of one service
	mostNodes    = 256 // in peers, and in a range of real servers
)

// service is a service of the draft.
type service struct {
	draft   *draft
	from    *line
	name    string
	address netip.Addr // unspecified: HAProxy listens on every address of that family
	length  int        // of the address' network; 0: unknown
	iface   string
	ports   []hashmode.Ports // sorted and without overlaps; none: all
	keys    [][2]string      // further keys with their values, in YAML
	checks  []string         // in YAML
	nodes   []netip.Addr     // the machines that serve it, as far as the files name them
	notes   notes

	servers []weighted // behind the load balancer

	direct  bool   // the real servers behind a load balancer become the nodes
	hashed  bool   // the load balancer selected one by the client's address alone
	bound   bool   // only a bind of HAProxy names the address
	ftp     bool   // it is FTP, whatever its port
	gateway bool   // the real servers behind NAT routed through it
	doubt   string // why it is commented out

	writer   string   // why one machine at a time has to serve it
	disk     bool     // a name suggests that a disk moves with the address
	database bool     // a name suggests that its server is a database
	noQuorum bool     // either of two machines took the address when it had lost the other
	scripts  []remark // what ran when the address moved, with the notes for one active node
	group    string   // see vip
	started  bool     // see vip
	promoted bool     // another cluster manager decides where the writer runs
}

// add adds a service. It returns an earlier service with the same address and ports instead: the files of
// several nodes have the same services. The result is nil if it is refused.
func (d *draft) add(at *line, ip netip.Addr, ports ...string) *service {
	parsed, err := parsePorts(ports)
	if err != nil {
		d.refuse(at, "%s", clean(err.Error()))
		return nil
	}
	key := fmt.Sprint(ip, parsed)
	if s := d.byPorts[key]; s != nil {
		return s
	}
	if len(d.services) == mostServices {
		at.settled = true
		if !d.full {
			d.refuse(at, "more than %d services: this one and all further ones are left out", mostServices)
		}
		d.full = true
		return nil
	}
	s := &service{draft: d, from: at, address: ip, ports: parsed}
	d.services, d.byPorts[key] = append(d.services, s), s
	return s
}

// parsePorts reads ports such as "tcp/80" and "tcp/www", and merges those that overlap.
func parsePorts(ports []string) ([]hashmode.Ports, error) {
	var all, merged []hashmode.Ports
	for _, text := range ports {
		names, err := typed.Ports([]string{text})
		if err != nil {
			return nil, err
		}
		for _, name := range names {
			p, _ := hashmode.ParsePorts(name)
			all = append(all, p)
		}
	}
	slices.SortFunc(all, comparePorts)
	for _, p := range all {
		if last := len(merged) - 1; last >= 0 && merged[last].Meets(p) {
			merged[last].Last = max(merged[last].Last, p.Last)
			continue
		}
		merged = append(merged, p)
	}
	if len(merged) > mostPorts {
		return nil, fmt.Errorf("more than %d ports in one service: write ranges", mostPorts)
	}
	return merged, nil
}

func comparePorts(a, b hashmode.Ports) int {
	return cmp.Or(cmp.Compare(a.Protocol, b.Protocol), cmp.Compare(a.First, b.First))
}

func (s *service) portNames() []string {
	var names []string
	for _, p := range s.ports {
		names = append(names, p.String())
	}
	return names
}

func (s *service) hasPort(name string) bool { return slices.Contains(s.portNames(), name) }

func (s *service) note(at *line, what, why string) {
	if s.draft.spend(len(what) + 1) {
		s.notes.add(remarkAt(at, what, why))
	}
}

const firstCounts = "TODO: this differs between servers or nodes. The first one is used: write the other into that node's file"

// set gives a key a value. Where the files differ, the first value counts.
func (s *service) set(at *line, key, value string) {
	switch old := s.value(key); {
	case old == "":
		s.keys = append(s.keys, [2]string{key, value})
	case old != value:
		s.note(at, key+": "+clean(value), "conflicts with an earlier line, whose value is used")
	}
}

func (s *service) value(key string) string {
	for _, k := range s.keys {
		if k[0] == key {
			return k[1]
		}
	}
	return ""
}

// setChecks gives the service the checks of one server. Where servers differ, the first counts.
func (s *service) setChecks(at *line, checks ...string) {
	all := checksText(checks)
	switch {
	case !s.draft.spend(len(all)) || len(checks) == 0 || slices.Equal(s.checks, checks):
	case len(s.checks) == 0:
		s.checks = slices.Clone(checks)
	default:
		s.note(at, "check: "+all, firstCounts)
	}
}

// place says where the address is.
func (s *service) place(at *line, iface string, length int) {
	if s.iface != "" && iface != "" && s.iface != iface {
		s.note(at, clean(iface), firstCounts)
	}
	s.iface, s.length = cmp.Or(s.iface, iface), cmp.Or(s.length, length)
	s.draft.spend(len(iface))
}

// node adds the address of a machine that serves the service.
func (s *service) node(at *line, address string) {
	ip, err := netip.ParseAddr(strings.Trim(address, "[]"))
	switch {
	case err != nil || !ip.IsGlobalUnicast() || ip.Zone() != "":
		s.note(at, clean(address), "not an address for peers: add this node's own IP address there")
	case slices.Contains(s.nodes, ip):
	case len(s.nodes) == mostNodes:
		s.note(s.from, "", fmt.Sprintf("has more than %d servers: complete peers", mostNodes))
	default:
		s.nodes = append(s.nodes, ip)
	}
}

var notInNames = regexp.MustCompile(`[^a-z0-9_.-]+`)

// nameServices gives each service a name of its own: what the old config calls it, or what its
// ports say.
func (d *draft) nameServices() {
	used := map[string]bool{}
	for _, s := range d.services {
		name := strings.Trim(notInNames.ReplaceAllString(strings.ToLower(clean(s.name)), "-"), "-_.")
		name = cmp.Or(strings.TrimLeft(name, "0123456789-_."), nameOf(s.portNames()))
		const longest, room = 24, 4 // room for a number
		name = strings.TrimRight(name[:min(len(name), longest-room)], "-_.")
		unique := name
		for i := 2; used[unique]; i++ {
			unique = name + "-" + strconv.Itoa(i)
		}
		used[unique] = true
		s.name = unique
	}
}

func nameOf(ports []string) string {
	for _, known := range []struct{ name, ports string }{
		{"web", "tcp/80 tcp/443"}, {"dns", "udp/53 tcp/53"}, {"mail", "tcp/25 tcp/465 tcp/587"}, {"ftp", "tcp/21"},
	} {
		if len(ports) > 0 && !slices.ContainsFunc(ports, func(p string) bool { return !slices.Contains(strings.Fields(known.ports), p) }) {
			return known.name
		}
	}
	return "service"
}
