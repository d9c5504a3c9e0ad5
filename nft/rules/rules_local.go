package rules

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"earshot/internal/sockets"
	"earshot/nft/spec"
)

// Local clients are this node's own programs, and the containers and guests behind its other
// interfaces. No other node hears them, so they need neither a bucket nor a lease (invariant I4).

const (
	setGuests = "guests"
	// guestTime is how long a server can send to a guest without a lease after the guest's last packet.
	guestTime = 15 * time.Minute
	maxGuests = 1<<16 - 1
)

// guestSets have the addresses whose packets came by another interface than the service's.
func guestSets() []set {
	var sets []set
	for _, v6 := range []bool{false, true} {
		sets = append(sets, set{name: ofFamily(setGuests, v6), key: addressType(v6), timeout: true, dynamic: true, size: maxGuests})
	}
	return sets
}

func noteGuest(v6 bool) clause {
	return noted(ofFamily(setGuests, v6), sourceAddress(v6), guestTime)
}

// guestRules let replies to guests leave. They must belong to a known flow: a server that begins one goes by the
// bucket. A program of this node that asks at a published port has the virtual IP as its source, too. The direction
// tells its packets from a container's replies to clients.
func guestRules(a spec.Address) []rule {
	v6 := a.Addr.Is6()
	name, offset, length := dest().address(v6)
	guest := clause{name, []expr.Any{load(expr.PayloadBaseNetworkHeader, offset, length)}}
	return []rule{
		when(outNot(a.Interface), isIP(inet, v6), guest, inSet(ofFamily(setGuests, v6)), ctStatusConfirmed(), accept()).because("to a guest of this node"),
		when(outNot(a.Interface), ctStatusDNAT(), ctOriginal(), accept()).because("this node asks its container"),
	}
}

// Priorities of the NAT chains. The first translation of a flow counts, so these chains stand before the chains of a
// container engine (dstnat, -100), which would send the flow to the failed server.
const (
	redirectPriority   nftables.ChainPriority = -105
	masqueradePriority nftables.ChainPriority = 95
)

// addRedirects sends local clients to another node while this node's server fails. They are masqueraded: that node must
// reply to this node's own address, not to the virtual IP or a container's.
func (t *table) addRedirects(all []spec.Address) {
	const why = "the server here fails its check"
	var own, guests, sources []rule
	wanted := false
	for _, a := range all {
		for _, s := range a.Services {
			wanted = wanted || s.MayRedirect
			if !s.MayRedirect || !s.RedirectTo.IsValid() {
				continue
			}
			ip := isIP(inet, a.Addr.Is6())
			for _, port := range dest().has(s) {
				own = append(own, when(ip, dest().is(a.Addr), port, counter(), dnatTo(s.RedirectTo)).because(why))
				guests = append(guests, when(inNot(a.Interface), ip, dest().is(a.Addr), port, counter(), dnatTo(s.RedirectTo)).because(why))
				sources = append(sources, when(ctStatusDNAT(), ip, dest().is(s.RedirectTo), port, masquerade()))
			}
		}
	}
	if len(own) > 0 {
		own = slices.Insert(own, 0, when(hasState(sockets.CheckPriority), accept()).because("a health check tests this node's server"))
	}
	if wanted {
		t.chains = append(t.chains, natChains(own, guests, sources)...)
	}
}

func natChains(own, guests, sources []rule) []chain {
	nat := func(name, at string, num nftables.ChainHook, priority nftables.ChainPriority, rules []rule) chain {
		return chain{name: name, hook: &hook{name: at, num: num, priority: priority}, rules: rules, nat: true}
	}
	return []chain{
		nat("redirect_own", "output", *nftables.ChainHookOutput, redirectPriority, own),
		nat("redirect_guests", "prerouting", *nftables.ChainHookPrerouting, redirectPriority, guests),
		nat("redirect_source", "postrouting", *nftables.ChainHookPostrouting, masqueradePriority, sources),
	}
}

func dnatTo(to netip.Addr) clause {
	name, family := "ip", unix.NFPROTO_IPV4
	if to.Is6() {
		name, family = "ip6", unix.NFPROTO_IPV6
	}
	return clause{fmt.Sprintf("dnat %s to %s", name, to), []expr.Any{
		&expr.Immediate{Register: reg, Data: to.AsSlice()},
		&expr.NAT{Type: expr.NATTypeDestNAT, Family: uint32(family), RegAddrMin: reg, RegAddrMax: reg},
	}}
}

func masquerade() clause { return clause{"masquerade", []expr.Any{&expr.Masq{}}} }

func ctStatusDNAT() clause { return ctStatus("dnat", 1<<5) }

const whyClosed = "no service names the port"

// closedChain drops packets to ports that no service of an address names, if one of them wants that. Flows that this
// node has begun go on, and so do flows that a conntrack helper expects.
func closedChain(a spec.Address) (_ chain, wanted bool) {
	var rules []rule
	for _, s := range a.Services {
		for _, port := range dest().has(s) {
			rules = append(rules, when(port, back()))
		}
	}
	rules = append(rules, when(ctStatusConfirmed(), back()), when(ctStateRelated(), back()),
		dropped(whyClosed, dest().has(spec.Service{})[0]))
	return chain{name: "closed_" + addressName(a.Addr), rules: rules}, slices.ContainsFunc(a.Services, func(s spec.Service) bool { return s.ClosesOthers })
}
