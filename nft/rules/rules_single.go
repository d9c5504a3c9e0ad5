package rules

// An address with one active node has the rules of a unicast one, without all that relays or rewrites a packet (rule
// O3). Its kernel replies to ARP and neighbour solicitations as for any other address.

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"earshot/internal/sockets"
	"earshot/nft/spec"
)

// isActive are the clauses that a packet from the address must match to leave by the fast path.
func isActive(a spec.Address) []clause {
	if !a.Single() {
		return nil
	}
	s := a.Services[0]
	return []clause{isIP(inet, a.Addr.Is6()), bucketHash(s.Hash, dest(), a.Addr.Is6()), inSet(setOwn(s.Name))}
}

// singleOutputRules let only resets and tickles leave a node that is not active. Its sockets may stay for a moment
// after the role has moved, and would repeat old replies (rule O2).
func singleOutputRules(a spec.Address, env environment) []rule {
	s := a.Services[0]
	v6 := a.Addr.Is6()
	var rules []rule
	if env.sample {
		rules = refusalRules(v6)
	}
	tickles := when(hasState(sockets.TicklePriority), accept()).because("the agent tickles a client")
	return slices.Concat(rules, []rule{when(isTCP(), isReset(), accept()), tickles}, byState(s, env, s.Hash, dest()),
		[]rule{dropped("another node is active")})
}

// writeFeatures are what nodes need to share an address. Since Linux 7.1, user namespaces lack them.
func writeFeatures() []feature {
	mac := net.HardwareAddr{1, 0, 0x5e, 1, 2, 3}
	advertised := neighbourMessage(advertisement, targetMAC, netip.IPv6Unspecified())
	return []feature{
		{name: "nf_tables payload write with checksum", needs: "Linux 4.5",
			uses: withRules(inet, nil, when(isIP(inet, true), advertised, setNeighbourMAC(mac)))},
		{name: "nf_tables ARP payload write", needs: "Linux 4.5",
			uses: withRules(arp, nil, when(arpSource(netip.IPv4Unspecified()), setARPSource(mac), accept()))},
	}
}

// CannotShare says why the kernel takes only the rules of services with one active node, or is nil. The error is
// an ErrCannotShare.
func (t *Tables) CannotShare() error { return t.cannotShare() }

func (t *Tables) tryWrites() error {
	if err := t.missing(writeFeatures()[0]); errors.Is(err, unix.EPERM) {
		return fmt.Errorf("%w: %w", spec.ErrCannotShare, err)
	}
	return nil
}
