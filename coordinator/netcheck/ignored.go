package netcheck

import (
	"fmt"
	"net/netip"

	"earshot/nft/spec"
)

// An IgnoredAddress is a virtual IP whose active node gets answers of the gateway only at its own address.
type IgnoredAddress struct {
	Service string     `json:"service"`
	Address netip.Addr `json:"address"`
	Gateway netip.Addr `json:"gateway"`
	// ClientsCome all the same, so they may have another way.
	ClientsCome bool `json:"clients_come,omitempty"`
}

// IgnoredAddresses has a finding for each.
func IgnoredAddresses(reports []Report) (findings []Finding) {
	for _, r := range reports {
		for _, a := range r.Ignored {
			f := Finding{
				Severity: spec.Fail, Node: r.Node, Service: a.Service,
				What: fmt.Sprintf("the gateway %s answers %s, but not %s, so clients are probably not served", a.Gateway, r.Node, a.Address),
				Mend: AllowAddress(a.Address),
			}
			if a.ClientsCome {
				f.Severity = spec.Warn
			}
			findings = append(findings, f)
		}
	}
	return findings
}
