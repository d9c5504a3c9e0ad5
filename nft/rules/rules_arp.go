package rules

import (
	"net/netip"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"earshot/nft/spec"
)

// arpTable writes the cluster MAC into ARP packets about a virtual IP. They leave only by the
// interface of the service. The frame keeps the interface's own MAC as its source, so that no switch
// learns the cluster MAC.
//
// No packet of the agent reaches this table, so its rules cannot ask for the lease. Instead, the netdev table drops ARP
// requests while there is no lease (see arpRequestChain). What the kernel sends unasked is the same on every node. The
// table has lease sets only because 0.8.0 looks for them.
func arpTable(all []spec.Address, env environment) table {
	t := table{family: arp, sets: slotSets()}
	var out []rule
	for _, a := range all {
		if !a.Addr.Is4() {
			continue
		}
		last := when(setARPSource(a.MAC), accept())
		if a.GivesOwnMAC() { // a peer that returns knows only the cluster MAC, and probes for it (rule S15)
			last = when(arpTarget(netip.IPv4Unspecified()), setARPSource(a.MAC), accept())
		}
		if a.Relay().Unicast || a.Single() { // the kernel announces all its addresses after a bond's failover or a migration (rule U7)
			last = dropped("only the entry's agent announces", isARPRequest())
		}
		// The node must find a container from the virtual IP, too. Its request is turned into a probe, so that nobody
		// learns that address from it.
		var rules []rule
		if !env.cannotWrite {
			rules = append(rules, when(outNot(a.Interface), isARPRequest(), notARPTarget(a.Addr), clearARPSource(), accept()))
		}
		rules = append(rules, dropped("other interface", outNot(a.Interface)), last)
		t.chains = append(t.chains, chain{name: chainFrom(a.Addr), rules: rules})
		out = append(out, when(arpSource(a.Addr), goTo(chainFrom(a.Addr))))
	}
	t.chains = append(t.chains, chain{name: "output", hook: &hook{name: "output", num: arpOut, priority: *nftables.ChainPriorityFilter}, rules: out})
	return t
}

// arpOut is NF_ARP_OUT.
const arpOut nftables.ChainHook = 1

// arpRequestChain drops ARP requests for the virtual IPs of an interface while there is no lease, so that the kernel
// replies to none. A packet whose sender claims the address passes: it asks nothing, and shows an address conflict. A
// client that checks a known stealth MAC sends its request to that MAC.
func arpRequestChain(ifname string, all []spec.Address) chain {
	var rules []rule
	for _, a := range all {
		if a.Interface != ifname || a.Addr.Is6() {
			continue
		}
		if a.GivesOwnMAC() {
			rules = append(rules, dropped(whyNoConflict, isARP(), arpTarget(a.Addr), notARPSource(a.Addr), isConflictProbe(false)))
		}
		if a.Grace() { // clients need the reply for their open connections (rule G2)
			rules = append(rules, when(isARP(), arpTarget(a.Addr), arpSource(netip.IPv4Unspecified()), jump(chainLease)).because(whyProbe))
			if !a.Relay().Unicast { // behind a port filter, a peer asks from its own address
				rules = append(rules, when(isARP(), arpTarget(a.Addr), notARPSource(a.Addr), isConflictProbe(false), jump(chainLease)).because(whyProbe))
			}
		} else {
			rules = append(rules, when(isARP(), arpTarget(a.Addr), notARPSource(a.Addr), jump(chainLease)))
		}
		if a.Relay().Unicast {
			rules = append(rules, when(isARP(), arpTarget(a.Addr), notARPSource(a.Addr), jump(chainEntry(a.Addr))))
		}
		if spec.Stealth(a.MAC) {
			rules = append(rules, when(isEthernet(), etherDest(a.MAC), setHost(), accept()))
		}
	}
	return chain{name: chainARPRequest(ifname), rules: rules}
}

func chainARPRequest(ifname string) string { return "arp_" + identifier(ifname) }

func notARPSource(a netip.Addr) clause {
	return clause{"arp saddr ip != " + a.String(), []expr.Any{load(expr.PayloadBaseNetworkHeader, 14, 4), unequal(a.AsSlice()...)}}
}

func arpTarget(a netip.Addr) clause {
	return clause{"arp daddr ip " + a.String(), []expr.Any{load(expr.PayloadBaseNetworkHeader, 24, 4), equal(a.AsSlice()...)}}
}

func notARPTarget(a netip.Addr) clause {
	return clause{"arp daddr ip != " + a.String(), []expr.Any{load(expr.PayloadBaseNetworkHeader, 24, 4), unequal(a.AsSlice()...)}}
}

func clearARPSource() clause {
	none := netip.IPv4Unspecified()
	return clause{"arp saddr ip set " + none.String(), []expr.Any{
		&expr.Immediate{Register: reg, Data: none.AsSlice()}, store(expr.PayloadBaseNetworkHeader, 14, 4),
	}}
}
