package setup

import (
	"slices"

	"earshot/coordinator/api"
	"earshot/coordinator/netcheck"
)

// sayHostKeys is for a new service with an SSH server.
func (m Machine) sayHostKeys(choices []choice) {
	if slices.ContainsFunc(choices, func(c choice) bool { return c.port == "tcp/22" || c.request.Target == "ssh" }) {
		m.note("SSH clients refuse a node with other host keys", "give all nodes the same ones: `earshot join` and `earshot check` compare them, and print the command")
	}
}

func (m Machine) warnOfHostKeys(e api.Examination) {
	for _, f := range netcheck.OtherHostKeys(e.Reports) {
		m.warn("service "+f.Service+" on "+f.Node+": "+f.What, "run `"+f.Mend+"` "+f.Note)
	}
}
