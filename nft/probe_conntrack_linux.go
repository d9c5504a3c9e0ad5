package nft

import (
	"errors"
	"fmt"
	"time"

	"earshot/nft/spec"
	"earshot/nft/sysctl"
)

// leastMemory is how long a router must remember an idle TCP connection (RFC 5382), in seconds.
const leastMemory = 7440

// conntrackSettings are settings of conntrack that moves need. Their defaults are good.
func conntrackSettings() []sysctl.Check {
	const conf = "net/netfilter/nf_conntrack_"
	all := []sysctl.Check{
		{Path: conf + "tcp_loose", Good: func(v int) bool { return v != 0 }, Severity: spec.Warn, Fix: 1,
			Harm: "a move breaks connections that are older than the agent's rules"},
		{Path: conf + "tcp_be_liberal", Good: func(v int) bool { return v == 0 }, Severity: spec.Warn, Fix: 0,
			Harm: "a move resets connections whose first answer was lost"},
		{Path: conf + "tcp_timeout_established", Good: func(v int) bool { return v >= leastMemory }, Severity: spec.Warn, Fix: leastMemory,
			Harm: "a move breaks connections that were idle for longer"},
	}
	const peerOwns = int(spec.PeerOwnsTime / time.Second)
	for _, name := range []string{"udp_timeout", "udp_timeout_stream", "icmp_timeout", "icmpv6_timeout", "generic_timeout"} {
		all = append(all, sysctl.Check{Path: conf + name, Good: func(v int) bool { return v > peerOwns }, Severity: spec.Warn, Fix: peerOwns + 1,
			Harm: fmt.Sprintf("a flow may be forgotten while the new owner of its bucket still relies on the former owner, for %d s", peerOwns)})
	}
	return all
}

// resetFinding says whether the kernel can reset connections.
func resetFinding(err error) spec.Finding {
	f := spec.Finding{Severity: spec.OK, What: "reset of connections", Err: err}
	if err != nil {
		f.Severity = spec.Warn
		f.Fix = "use a kernel with CONFIG_INET_DIAG_DESTROY; without it, clients whose connections are open when a drain ends learn of it only when they send something"
	}
	return f
}

// probeConntrack checks whether flows can be listed and reset, whether the settings of conntrack suit moves,
// and how full its table is. Without any of these, services work, so it only warns.
func (p *Plane) probeConntrack() []spec.Finding {
	if _, err := p.Flows(nil); err != nil {
		return []spec.Finding{{Severity: spec.Warn, What: "list of flows", Err: err,
			Fix: sysctl.ModuleHint("a kernel with CONFIG_NF_CT_NETLINK and CONFIG_INET_TCP_DIAG", "nf_conntrack_netlink", "tcp_diag") + "; without it, a drain ends only at its time limit"}}
	}
	findings := []spec.Finding{{Severity: spec.OK, What: "list of flows"}, resetFinding(p.flows.CanReset())}
	good, canGrow := true, false
	err := p.ns.Do(func() error {
		canGrow = sysctl.CanGrowConntrack()
		for _, c := range conntrackSettings() {
			if f, ok := c.Find(); ok && f.Severity != spec.OK {
				findings = append(findings, f)
				good = false
			}
		}
		return nil
	})
	if good {
		findings = append(findings, spec.Finding{Severity: spec.OK, What: "settings of conntrack"})
	}
	use, useErr := p.Conntrack()
	err = errors.Join(err, useErr)
	if err != nil {
		return append(findings, spec.Finding{Severity: spec.Warn, What: "size of conntrack", Err: err,
			Fix: sysctl.ModuleHint("a kernel with CONFIG_NF_CT_NETLINK", "nf_conntrack_netlink") + "; without it, nobody notices that conntrack is full"})
	}
	if small, is := use.TooSmall(); is && !canGrow {
		return append(findings, small)
	}
	f := spec.Finding{Severity: spec.OK, What: fmt.Sprintf("conntrack has %d of %d entries", use.Count, use.Max)}
	if use.NearlyFull() {
		f.Severity, f.What = spec.Warn, f.What+": when it is full of established flows, new ones are dropped"
		f.Fix = fmt.Sprintf("sysctl -w net.netfilter.nf_conntrack_max=%d", 2*use.Max)
	}
	return append(findings, f)
}
