package rules

import (
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables"

	"earshot/nft/spec"
)

func relayFeature() feature {
	return feature{name: "nf_tables fwd and dup for mac_mode unicast",
		needs:   "a kernel with CONFIG_NFT_FWD_NETDEV, CONFIG_NFT_DUP_NETDEV and CONFIG_NFT_LIMIT",
		modules: []string{"nft_fwd_netdev", "nft_dup_netdev", "nft_limit"},
		uses:    withRules(netdev, nil, when(more(1, 1), ingressDevice().duplicate()), when(ingressDevice().forward()))}
}

// UseRelay says what the next Write has to know about the interfaces of services with a relay. Call it after
// Read. If the kernel cannot relay, it returns an UnsupportedError, and Write leaves those rules out.
func (t *Tables) UseRelay(links map[string]spec.RelayLink) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.links = links
	t.cannotRelay = false
	t.slots.markOrdinary.Store(len(links) > 0)
	if len(links) == 0 {
		return nil
	}
	for name, ch := range t.found.tables[netdev].chains {
		if strings.HasPrefix(name, chainCopy("")) && len(ch.rules) > 0 {
			return nil // to try takes the kernel long, and clients may wait for this agent
		}
	}
	if err := t.missing(relayFeature()); err != nil {
		t.cannotRelay = true
		return fmt.Errorf("%w: %s", err, relayFeature().fix())
	}
	return nil
}

// probeRelay has a finding for each unicast service.
func (t *Tables) probeRelay(services []spec.Service) (findings []spec.Finding) {
	services = slices.DeleteFunc(slices.Clone(services), func(s spec.Service) bool { return !s.Relay.Unicast || s.Single })
	if len(services) == 0 {
		return nil
	}
	f := t.probe(relayFeature())
	for _, s := range services {
		f.Service = s.Name
		findings = append(findings, f)
	}
	return findings
}

// distrustMap ends the ordinary lease of a relaying node that has got a restart lease. Other nodes no longer wait for
// its map (rule U3). If this fails, the ordinary lease runs out soon.
func (l *KernelLease) distrustMap() {
	if !l.slots.markOrdinary.Load() {
		return
	}
	l.timeout = 0
	_ = l.conn.Transact(func(c *nftables.Conn) error {
		c.FlushSet(&nftables.Set{Table: tableOf(netdev), Name: setLease})
		return nil
	})
}
