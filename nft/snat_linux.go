package nft

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

// An snatRule translates source addresses to a range.
type snatRule struct {
	where       string // how the user finds it
	first, last netip.Addr
}

// ProbeSNAT warns of firewall rules that use a virtual IP as the source of connections. A reply goes to the node that
// owns the remote host's bucket, which often is another node.
func ProbeSNAT(vips []netip.Addr) []spec.Finding {
	if len(vips) == 0 {
		return nil
	}
	const limit = "a virtual IP is no SNAT source and no gateway"
	rules, err := nftablesSNAT()
	if err != nil {
		return []spec.Finding{{Severity: spec.Warn, What: "cannot look for SNAT rules", Err: err}}
	}
	var findings []spec.Finding
	for _, r := range append(rules, legacySNAT()...) {
		for _, vip := range vips {
			if r.first.Compare(vip) <= 0 && vip.Compare(r.last) <= 0 {
				findings = append(findings, spec.Finding{
					Severity: spec.Warn,
					What:     fmt.Sprintf("%s is an SNAT rule to %s, so many replies reach another node: %s", r.where, vip, limit),
					Fix:      "translate to the node's own address (masquerade), and do not route clients via " + vip.String(),
				})
			}
		}
	}
	if len(findings) == 0 {
		return []spec.Finding{{Severity: spec.OK, What: "no SNAT rule to a virtual IP (" + limit + ")"}}
	}
	return findings
}

// nftablesSNAT lists the SNAT rules of nft and iptables-nft that name their addresses themselves.
func nftablesSNAT() ([]snatRule, error) {
	ns, err := conn.CurrentNamespace()
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	tables := ns.NFTables()
	lister := ns.Lister()
	defer tables.Close()
	defer lister.Close()
	var chains []*nftables.Chain
	if err := tables.Read(func(c *nftables.Conn) (err error) { chains, err = c.ListChains(); return err }); err != nil {
		return nil, err
	}
	families := map[nftables.TableFamily]string{nftables.TableFamilyIPv4: "ip", nftables.TableFamilyIPv6: "ip6", nftables.TableFamilyINet: "inet"}
	var all []snatRule
	var listed []string
	for _, c := range chains {
		table := families[c.Table.Family] + " " + c.Table.Name
		if c.Type != nftables.ChainTypeNAT || slices.Contains(listed, table) {
			continue
		}
		listed = append(listed, table)
		err := lister.Rules(c.Table.Family, c.Table.Name, func(r conn.ListedRule) {
			if first, last := snatRange(r, c.Table.Family); first.IsValid() {
				all = append(all, snatRule{fmt.Sprintf("handle %d in chain %s of table %s", r.Handle, r.Chain, table), first, last})
			}
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
}

// snatRange returns the addresses to which a rule translates sources, or invalid ones.
func snatRange(r conn.ListedRule, family nftables.TableFamily) (first, last netip.Addr) {
	registers := map[uint32]netip.Addr{}
	r.EachExpression(func(name string, data []byte) {
		number := func(kind uint16) uint32 {
			return binary.BigEndian.Uint32(slices.Concat(conn.Attribute(data, kind), make([]byte, 4))) // 0 if it is missing
		}
		switch {
		case name == "immediate":
			registers[number(unix.NFTA_IMMEDIATE_DREG)], _ = netip.AddrFromSlice(conn.Attribute(data, unix.NFTA_IMMEDIATE_DATA, unix.NFTA_DATA_VALUE))
		case name == "nat" && number(unix.NFTA_NAT_TYPE) == unix.NFT_NAT_SNAT:
			first, last = registers[number(unix.NFTA_NAT_REG_ADDR_MIN)], registers[number(unix.NFTA_NAT_REG_ADDR_MAX)]
		case name == "target" && conn.Text(conn.Attribute(data, unix.NFTA_TARGET_NAME)) == "SNAT":
			first, last = targetRange(conn.Attribute(data, unix.NFTA_TARGET_INFO), number(unix.NFTA_TARGET_REV), family)
		}
	})
	if !last.IsValid() {
		last = first
	}
	return first, last
}

// targetRange reads the addresses of iptables' SNAT target: struct nf_nat_ipv4_multi_range_compat in
// revision 0, and struct nf_nat_range later.
func targetRange(info []byte, revision uint32, family nftables.TableFamily) (first, last netip.Addr) {
	firstAt, lastAt, size := 4, 20, 4
	switch {
	case family == nftables.TableFamilyIPv6:
		size = 16
	case revision == 0:
		firstAt, lastAt = 8, 12
	}
	if len(info) >= lastAt+size {
		first, _ = netip.AddrFromSlice(info[firstAt : firstAt+size])
		last, _ = netip.AddrFromSlice(info[lastAt : lastAt+size])
	}
	return first, last
}

var toSource = regexp.MustCompile(`(?m)^-A .* -j SNAT .*--to-source (?:([\d.]+)(?:-([\d.]+))?(?::[\d-]+)?|\[?([\da-f:]+)\]?(?:-\[?([\da-f:]+)\]?)?(?::[\d-]+)?)(?: .*)?$`)

// legacySNAT lists the SNAT rules of iptables-legacy, which only its own programs can read.
func legacySNAT() (all []snatRule) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	for _, ip := range []string{"ip", "ip6"} {
		// Asking for a table that is not in use would load it.
		if names, _ := os.ReadFile("/proc/net/" + ip + "_tables_names"); !bytes.Contains(names, []byte("nat\n")) {
			continue
		}
		program := ip + "tables-legacy"
		saved, _ := exec.CommandContext(ctx, program+"-save", "-t", "nat").Output() // without the program, nothing is known
		for _, m := range toSource.FindAllStringSubmatch(string(saved), -1) {
			first, _ := netip.ParseAddr(m[1] + m[3])
			last, err := netip.ParseAddr(m[2] + m[4])
			if err != nil {
				last = first
			}
			all = append(all, snatRule{fmt.Sprintf("`%s -t nat %s`", program, strings.TrimSpace(m[0])), first, last})
		}
	}
	return all
}
