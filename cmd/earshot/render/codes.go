package render

import (
	"fmt"
	"strings"

	"earshot/coordinator/status/warning"
)

// Code explains a kind of warning.
func Code(k warning.Kind) string {
	paragraph := func(text string) string { return strings.Join(wrap(text, 78), "\n") }
	return fmt.Sprintf("%s (severity: %s, clients affected: %s)\n\n%s\n\n%s\n", k.Code, k.Severity, k.Clients, paragraph(k.Meaning), paragraph(k.Remedy))
}

// Codes lists all kinds of warning.
func Codes() string {
	var out strings.Builder
	const row = "%-18s  %-8s  %s\n"
	fmt.Fprintf(&out, row, "CODE", "SEVERITY", "CLIENTS AFFECTED")
	for _, k := range warning.Kinds() {
		fmt.Fprintf(&out, row, k.Code, k.Severity, k.Clients)
	}
	return out.String() + "\n`earshot help CODE` explains one.\n"
}
