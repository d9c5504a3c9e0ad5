package setup

import (
	"earshot/coordinator/api"
	"earshot/coordinator/netcheck"
)

// warnOfIgnored is for services with one active node, which have no MAC mode to choose.
func (m Machine) warnOfIgnored(e api.Examination) {
	for _, f := range netcheck.IgnoredAddresses(e.Reports) {
		m.warn(f.What, f.Mend+", and run `earshot check`")
	}
}
