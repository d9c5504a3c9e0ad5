package boot

import (
	"context"
	"slices"
	"strings"

	"earshot/cmd/earshot/host/units"
	"earshot/internal/text/shell"
	"earshot/nft/spec"
)

const startProperties = "UnitFileState,Transient,WantedBy,RequiredBy,BoundBy,UpheldBy"

// serversStart finds servers that would be missing after a boot.
func (m machine) serversStart(ctx context.Context, servers []units.Server) (findings []spec.Finding) {
	var names []string
	for _, s := range servers {
		switch i := slices.IndexFunc(s.Units, func(name string) bool { return strings.HasSuffix(name, ".socket") }); {
		case i >= 0: // it starts its service
			names = append(names, s.Units[i])
		case len(s.Units) == 1: // Podman has its own ways
			names = append(names, s.Units[0])
		}
	}
	slices.Sort(names)
	all, err := m.Show(ctx, startProperties, slices.DeleteFunc(slices.Compact(names), func(name string) bool { return name == units.Agent })...)
	if err != nil {
		return unknown(err)
	}
	for _, unit := range all {
		findings = append(findings, starts(unit)...)
	}
	return findings
}

// starts warns of a unit that nothing starts at boot.
func starts(unit units.Properties) []spec.Finding {
	name, state := unit["Id"], unit["UnitFileState"]
	by := slices.Concat(unit.List("WantedBy"), unit.List("RequiredBy"), unit.List("BoundBy"), unit.List("UpheldBy"))
	// Generators enable instances at each boot, for the service that stands for all of them.
	byService := slices.ContainsFunc(by, func(name string) bool { return !strings.HasSuffix(name, ".target") })
	switch {
	case unit["Transient"] == "yes":
		return []spec.Finding{{
			Severity: spec.Warn, What: "the server in " + name + " was started by hand, and is missing after a boot",
			Fix: "run it as a systemd service, and enable that",
		}}
	case state == "disabled" && len(by) == 0, state == "enabled-runtime" && !byService:
		return []spec.Finding{{Severity: spec.Warn, What: name + " does not start at boot", Fix: "sudo systemctl enable " + shell.Quote(name)}}
	case strings.HasPrefix(state, "masked"):
		return []spec.Finding{{
			Severity: spec.Warn, What: name + " is masked, and does not start at boot",
			Fix: "sudo systemctl unmask " + shell.Quote(name) + " && sudo systemctl enable " + shell.Quote(name),
		}}
	}
	return nil
}
