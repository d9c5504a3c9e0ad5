package importer

import (
	"fmt"
	"net/netip"
	"strings"
)

// draft is the config that the readers fill.
type draft struct {
	includer Includer // nil if the given files are taken for the includes
	// staysPassive: the operator wants one active node for each address of a failover cluster.
	staysPassive bool

	services []*service
	byPorts  map[string]*service // the same, by address and ports
	vips     []*vip              // addresses that a failover cluster moves
	floating []*vip              // the same, where a script moves one that the files do not name
	proxies  bool                // a part of HAProxy stays

	notes    notes
	harmless notes // what the vocabularies call harmless
	refused  []error
	missing  []string // included files that were not given

	exclusive map[netip.Addr]bool    // addresses that go with a single writer
	machines  map[netip.Addr]bool    // own addresses of the old cluster's machines
	routing   map[netip.Addr]*remark // where an address is used as a gateway or a source
	behindNAT []netip.Addr           // real servers whose gateway was the director
	reported  map[string]bool        // the texts of refused
	full      bool                   // there are more services than mostServices
	spent     int
}

func newDraft() *draft {
	return &draft{
		byPorts: map[string]*service{}, exclusive: map[netip.Addr]bool{}, machines: map[netip.Addr]bool{},
		routing: map[netip.Addr]*remark{}, reported: map[string]bool{},
	}
}

// mostExpanded bounds the bytes that variables, includes and groups expand to. Without it a small
// file could take any time.
const mostExpanded = 8 << 20

// spend counts bytes against mostExpanded. Once it returns false, the import fails.
func (d *draft) spend(bytes int) bool {
	d.spent += bytes
	return d.spent <= mostExpanded
}

// remark is a note about a place in a file.
type remark struct {
	file, span string
	what       string // the words that it is about; may be empty
	why        string
}

func remarkAt(at *line, what, why string) remark {
	return remark{at.file, fmt.Sprint(at.no), what, why}
}

// notes are remarks in the order of their arrival, each one once.
type notes struct {
	list []remark
	seen map[remark]bool
}

func (n *notes) add(r remark) {
	if n.seen[r] {
		return
	}
	if n.seen == nil {
		n.seen = map[remark]bool{}
	}
	n.seen[r] = true
	n.list = append(n.list, r)
}

// note adds a note. It marks no word as used.
func (d *draft) note(at *line, what, why string) { d.notes.add(remarkAt(at, what, why)) }

// explain adds a note that covers a whole statement and its block.
func (d *draft) explain(l *line, why string) {
	l.settled = true
	d.notes.add(remark{l.file, l.span(), l.String(), why})
}

// refuse says why a statement and its block cannot be imported.
func (d *draft) refuse(at *line, format string, args ...any) {
	at.settled = true
	err := fmt.Errorf("%s: %w", at.at(), fmt.Errorf(format, args...))
	if !d.reported[err.Error()] {
		d.reported[err.Error()] = true
		d.refused = append(d.refused, err)
	}
}

// address reads "192.0.2.1" or "192.0.2.1/24". An address that nodes cannot share is refused.
func (d *draft) address(at *line, text string) (ip netip.Addr, length int, ok bool) {
	if strings.Contains(text, "$") {
		d.refuse(at, "%s is a variable: write its value", clean(text))
		return ip, 0, false
	}
	host, mask, hasMask := strings.Cut(text, "/")
	ip, err := netip.ParseAddr(strings.Trim(host, "[]"))
	length, isMask := maskLength(mask, ip)
	switch {
	case err != nil || hasMask && !isMask:
		d.refuse(at, "%q is not an IP address: write the one that clients use", clean(text))
	case ip.IsLinkLocalUnicast():
		d.explain(at, "not imported: Earshot cannot share a link-local address. "+noGateway)
	case !ip.IsGlobalUnicast() || ip.Is4In6() || ip.Zone() != "":
		d.refuse(at, "%q is not an address that nodes can share", clean(text))
	case length == ip.BitLen():
		return ip, 0, true // the length says nothing about the network
	default:
		return ip, length, true
	}
	return ip, 0, false
}
