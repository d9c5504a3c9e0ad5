package rules

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

// Frames of other nodes' clients come to a relaying node's own MAC. After `nft flush ruleset`, its kernel would reset
// their connections until the agent has repaired the rules. The backstop is a table that a flush spares, because a socket
// of the agent owns it. It drops the SYNs and resets from a relayed address that the table inet has not seen (U11).

// BackstopName ends in a space. nft lists a name without quotes, so a saved ruleset has a table of another name. With the
// same name, the kernel would refuse that whole file while the agent runs. The copy ends with the nft that loads it.
const BackstopName = TableName + "_backstop "

// stateSeen is the priority of a SYN or a reset that the table inet has seen. Queueing disciplines go by the last four
// bits, which are 0 as in an ordinary packet.
const stateSeen state = 0xea45_0000

// relayedAddresses are those that need the backstop.
func relayedAddresses(all []spec.Address) []spec.Address {
	return slices.DeleteFunc(slices.Clone(all), func(a spec.Address) bool { return !a.Relay().On() || a.Single() })
}

// addSeen marks what the backstop is to pass. It has a hook of its own, because the rules before it use the priority, too.
func (t *table) addSeen(all []spec.Address) {
	relayed := relayedAddresses(all)
	if len(relayed) == 0 {
		return
	}
	const seen = "seen"
	rules := append([]rule{when(isTCP(), neitherSYNNorReset(), accept())}, t.byAddress("_"+seen, source(), relayed, func(netip.Addr) string { return seen })...)
	t.hook("before_backstop", hook{"postrouting", *nftables.ChainHookPostrouting, afterNAT + 1, ""}, rules)
	t.chains = append(t.chains, chain{name: seen, rules: []rule{when(isTCP(), setState(stateSeen))}})
}

// backstop is the table as this process has written it.
type backstop struct {
	conn        *conn.NFTables // the table ends with this connection
	addresses   []netip.Addr
	unsupported bool
}

// follow makes the table drop for exactly these addresses.
func (b *backstop) follow(addresses []netip.Addr) error {
	if b.unsupported || slices.Equal(addresses, b.addresses) {
		return nil
	}
	table := &nftables.Table{Name: BackstopName, Family: inet, Flags: nftables.TableFlagOwner}
	err := b.conn.Transact(func(c *nftables.Conn) error {
		if len(b.addresses) > 0 {
			c.DelTable(table)
		}
		if len(addresses) == 0 {
			return nil
		}
		c.AddTable(table)
		return addBackstop(c, table, addresses)
	})
	b.addresses = addresses
	if err != nil {
		b.addresses = nil
		b.unsupported = errors.Is(err, unix.EINVAL) || errors.Is(err, unix.EOPNOTSUPP) // before Linux 5.12
	}
	return err
}

func addBackstop(c *nftables.Conn, table *nftables.Table, addresses []netip.Addr) error {
	ch := chain{name: "postrouting", hook: &hook{"postrouting", *nftables.ChainHookPostrouting, afterNAT + 2, ""}}
	addChain(c, table, ch)
	addRule(c, table, ch, when(isTCP(), neitherSYNNorReset(), accept()))
	addRule(c, table, ch, when(hasState(stateSeen), accept()).because("the table inet earshot has seen it"))
	for i, v6 := range []bool{false, true} {
		s := set{name: ofFamily("relayed", v6), key: addressType(v6)}
		for _, a := range addresses {
			if a.Is6() == v6 {
				s.fixed = append(s.fixed, element{key: string(a.AsSlice())})
			}
		}
		if err := addSet(c, table, s, uint32(i+1)); err != nil {
			return err
		}
		name, offset, length := source().address(v6)
		from := clause{name, []expr.Any{load(expr.PayloadBaseNetworkHeader, offset, length)}}
		addRule(c, table, ch, dropped("it may be about another node's connection", isIP(inet, v6), isTCP(), from, inSet(s.name)))
	}
	return nil
}

// withBackstop calls write, which gives the table inet the rules for some addresses. The backstop never has an address that
// those rules lack. A node serves without it, too. The caller holds the lock.
func (t *Tables) withBackstop(services []spec.Service, write func() error) error {
	all, _ := spec.Addresses(services) // write reports what is wrong with them
	var wanted []netip.Addr
	for _, a := range relayedAddresses(all) {
		wanted = append(wanted, a.Addr)
	}
	follow := func(addresses []netip.Addr) {
		if err := t.backstop.follow(addresses); err != nil {
			t.log.Debug("no table protects relayed connections from `nft flush ruleset`", "error", err)
		}
	}
	follow(slices.DeleteFunc(slices.Clone(t.backstop.addresses), func(a netip.Addr) bool { return !slices.Contains(wanted, a) }))
	if err := write(); err != nil {
		return err
	}
	follow(wanted)
	return nil
}
