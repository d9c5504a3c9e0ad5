package nft

import (
	"context"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"earshot/internal/grid"
	"earshot/nft/conn"
	"earshot/nft/iptables"
	"earshot/nft/rules"
)

// This file has what the agent needs to read the machine's own firewall.

// legacyEvery is the time between two looks at iptables-legacy, whose changes the kernel does not report.
const legacyEvery = 2 * time.Second

// WatchFirewall calls changed when another program's rules may have changed, until ctx ends. If only the elements of a
// set have changed, it names the set as "TABLE SET". changed must not block. Watch has to run, too.
func (p *Plane) WatchFirewall(ctx context.Context, changed func(set string)) {
	p.firewall.Store(&changed)
	defer p.firewall.Store(nil)
	tables := iptables.Open()
	defer tables.Close()
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(grid.Near(legacyEvery)):
		}
		if tables.Changed() {
			changed("")
		}
	}
}

// hearFirewall takes in a message of nf_tables.
func (p *Plane) hearFirewall(m netlink.Message) {
	kind := m.Header.Type & 0xff
	if kind == unix.NFT_MSG_NEWGEN || p.ns.Wrote(m.Header.PID) || len(m.Data) < conn.NetfilterHeader {
		return
	}
	set := ""
	if kind == unix.NFT_MSG_NEWSETELEM || kind == unix.NFT_MSG_DELSETELEM {
		name := func(kind uint16) string { return conn.Text(conn.Attribute(conn.AttributesOf(m.Data), kind)) }
		set = name(unix.NFTA_SET_ELEM_LIST_TABLE) + " " + name(unix.NFTA_SET_ELEM_LIST_SET)
	}
	p.firewallChanged(set)
}

func (p *Plane) firewallChanged(set string) {
	changed := p.firewall.Load()
	if changed != nil {
		(*changed)(set)
	}
}

// listHere asks nf_tables in this network namespace. If the namespace cannot be opened, the result is unknown.
func listHere[T any](unknown T, ask func(*conn.Lister) T) T {
	ns, err := conn.CurrentNamespace()
	if err != nil {
		return unknown
	}
	defer ns.Close()
	lister := ns.Lister()
	defer lister.Close()
	return ask(lister)
}

// SetIsSmall reports whether a set of the family ip, ip6 or inet has at most the given number of elements. A range
// counts twice. It takes no longer for a large set.
func SetIsSmall(family, table, set string, most int) bool {
	families := map[string]nftables.TableFamily{"ip": nftables.TableFamilyIPv4, "ip6": nftables.TableFamilyIPv6, "inet": nftables.TableFamilyINet}
	return listHere(false, func(l *conn.Lister) bool { return l.HasAtMost(families[family], table, set, most) })
}

// OthersHaveTables reports whether nf_tables has a table that is not ours. If that is unknown, it reports true.
func OthersHaveTables() bool {
	return listHere(true, func(l *conn.Lister) bool {
		found := false
		err := l.Tables(func(name string) { found = found || name != rules.TableName && name != rules.BackstopName })
		return found || err != nil
	})
}

// RulesetGeneration returns a number that changes with each transaction of nf_tables, or 0 if it is unknown.
func RulesetGeneration() uint32 {
	return listHere(0, (*conn.Lister).Generation)
}

// InVRF reports whether an interface belongs to a VRF.
func InVRF(ifname string) bool {
	ns, links, err := openLinks()
	if err != nil {
		return false
	}
	defer ns.Close()
	defer links.Close()
	link, err := links.LinkByName(ifname)
	return err == nil && conn.VRFOf(links, link.Attrs().Index).Index != 0
}
