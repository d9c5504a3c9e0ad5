package rules

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
	"earshot/nft/spec"
)

// Probe checks whether this kernel has what the rules of the services need. It changes nothing.
func (t *Tables) Probe(services []spec.Service) []spec.Finding {
	var findings []spec.Finding
	for _, f := range requiredFeatures() {
		findings = append(findings, t.probe(f))
	}
	shares := slices.ContainsFunc(services, func(s spec.Service) bool { return !s.Single })
	if shares || len(services) == 0 {
		for _, f := range writeFeatures() {
			found := t.probe(f)
			if found.Severity == spec.Fail {
				found.Fix += "; or give the services active: one, which does not need it"
			}
			if found.Severity == spec.Fail && !shares { // a node that joins does not know its services yet
				found.Severity = spec.Warn
			}
			findings = append(findings, found)
		}
		findings = append(findings, t.probeQueue())
	}
	findings = append(findings, t.probeRenewal(), t.probeOptional(egressFeature(),
		"a node without a lease may still reply for servers in containers, if a flowtable or IPVS sends their packets past the firewall"),
		t.probeOptional(logFeature(), "the agent's sockets cost time for every frame that the node accepts"),
		t.probeOptional(sampleFeature(), "the node does not notice that its clients' handshakes fail"),
		t.probeOptional(forgetFeature(), "conntrack is full at about 2,000 new connections a second, unless you raise nf_conntrack_max"))
	for _, s := range services {
		var wanted []spec.Finding
		if s.MayRefuse {
			wanted = append(wanted, t.probeOptional(rejectFeature(),
				"nodes accept connections even while none can serve the service (fallback: keep)"))
		}
		if s.CountNew {
			wanted = append(wanted, t.probeOptional(countFeature(),
				"short connections do not count as load (balance: load)"))
		}
		if s.MayRedirect {
			wanted = append(wanted, t.probeOptional(redirectFeature(),
				"this node's own programs get no answer while its server fails (local_clients: redirect)"))
		}
		for _, f := range wanted {
			f.Service = s.Name
			findings = append(findings, f)
		}
	}
	return append(findings, t.probeRelay(services)...)
}

func (t *Tables) probe(f feature) spec.Finding {
	err := t.missing(f)
	switch {
	case err == nil:
		return spec.Finding{Severity: spec.OK, What: f.name}
	case errors.Is(err, unix.EPERM):
		return spec.Finding{Severity: spec.Fail, What: f.name, Err: err,
			Fix: "run Earshot outside of user namespaces: on the host, or in a container that is neither rootless nor unprivileged"}
	}
	return spec.Finding{Severity: spec.Fail, What: f.name, Fix: f.fix(), Err: err}
}

// missing returns an UnsupportedError if the kernel lacks a feature. The process has CAP_NET_ADMIN, or the
// tables would not be open. So EPERM means that the kernel keeps the feature for the initial user namespace.
func (t *Tables) missing(f feature) error {
	err := t.try(f)
	switch {
	case err == nil:
		return nil
	case errors.Is(err, unix.EPERM):
		return fmt.Errorf("%s: this kernel does not allow it in a user namespace: %w", f.name, unix.EPERM)
	}
	return &spec.UnsupportedError{Feature: f.name, Needs: f.needs, Err: err}
}

// probeOptional warns of what happens without a feature.
func (t *Tables) probeOptional(f feature, without string) spec.Finding {
	found := t.probe(f)
	if found.Severity == spec.Fail {
		found.Severity, found.Fix = spec.Warn, found.Fix+"; without it, "+without
	}
	return found
}

func (t *Tables) probeRenewal() spec.Finding {
	if t.noPacketRenewal == nil {
		return spec.Finding{Severity: spec.OK, What: "lease without transactions"}
	}
	f := spec.Finding{Severity: spec.Warn, What: "lease by transactions", Err: t.noPacketRenewal,
		Fix: "use " + renewalFeature().needs + " and ticks of 4 ms or less; without it, a program that loads a large firewall may cost this node its lease"}
	switch {
	case errors.Is(t.noPacketRenewal, errors.ErrUnsupported):
		f.What, f.Err = f.What+": this kernel cannot renew it by packets", nil
	case !t.kernelLacks:
		f.Fix = "set lo up and give the agent CAP_NET_RAW; until then, a program that loads a large firewall may cost this node its lease"
	}
	return f
}

func (t *Tables) probeQueue() spec.Finding {
	if t.can.queue != spec.QueueNone {
		return spec.Finding{Severity: spec.OK, What: fmt.Sprintf("queue for packets: %s (number %d)", t.can.queue, spec.QueueNumber)}
	}
	native := queueFeature(spec.QueueExpression)
	_ = t.try(native) // the kernel loads the modules that exist, so the hint names only missing ones
	fix := native.fix()
	if strings.Contains(fix, "nft_queue") {
		fix += "; " + queueFeature(spec.QueueTarget).name + " does as well: " + queueFeature(spec.QueueTarget).fix()
	}
	return spec.Finding{Severity: spec.Warn, What: "no queue for packets",
		Fix: fix + "; without a queue, moves delay new connections by a second and break UDP flows"}
}

// requiredFeatures are the features without which no service works.
func requiredFeatures() []feature {
	hash := hashmode.Spec{Mode: hashmode.SourceIPSourcePort, Buckets: 16, Seed: 1}
	buckets := set{name: "buckets", key: nftables.TypeMark, size: 16}
	lease := set{name: slotA.lease(), key: nftables.TypeEtherType, timeout: true}
	index := set{name: setIndex, key: concatenated(nftables.TypeMark, nftables.TypeMark)}
	return []feature{
		{name: "nf_tables netdev ingress", needs: "Linux 4.2 with CONFIG_NF_TABLES_NETDEV",
			uses: withHook(netdev, *nftables.ChainHookIngress, "lo")},
		{name: "nf_tables inet", needs: "Linux 3.14 with CONFIG_NF_TABLES_INET",
			uses: withHook(inet, *nftables.ChainHookPrerouting, "")},
		{name: "nf_tables arp", needs: "Linux 3.14 with CONFIG_NF_TABLES_ARP",
			uses: withHook(arp, arpOut, "")},
		{name: "nf_tables sets with timeouts", needs: "Linux 4.1",
			uses: withRules(inet, []set{lease}, when(protocolIn(lease.name)))},
		{name: "nf_tables sets with keys of two values", needs: "Linux 5.6",
			uses: withRules(inet, append(aloneSets(), index), when(isIP(inet, false), isTCP(), noteAlone(false)))},
		{name: "nf_tables hash", needs: "Linux 4.9 with CONFIG_NFT_HASH", modules: []string{"nft_hash"},
			uses: withRules(netdev, []set{buckets}, when(bucketHash(hash, source(), false), inSet(buckets.name), drop()))},
		{name: "nf_tables counters", needs: "Linux 5.17, or CONFIG_NFT_COUNTER", modules: []string{"nft_counter"},
			uses: withRules(inet, nil, when(counter()))},
		{name: "nf_tables packet type change", needs: "Linux 4.10",
			uses: withRules(netdev, nil, when(setHost()))},
		{name: "nf_tables conntrack", needs: "Linux 3.13 with CONFIG_NFT_CT and CONFIG_NF_CONNTRACK", modules: []string{"nf_conntrack", "nft_ct"},
			uses: withRules(inet, nil, when(ctStatusConfirmed(), accept()))},
		{name: "nf_tables IPv6 extension headers", needs: "Linux 4.11",
			uses: withRules(netdev, nil, when(isIP(netdev, true), fragment(true), accept()))},
	}
}
