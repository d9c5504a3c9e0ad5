package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/netcheck"
	"earshot/nft/spec"
)

func TestOnATerminalPassedChecksAreFolded(t *testing.T) {
	r := checkup{Agent: true, Findings: []netcheck.Finding{
		{Severity: spec.Warn, Service: "web", What: "rp_filter is 1", Mend: "set it to 2"},
		{Severity: spec.OK, What: "key file"},
		{Severity: spec.OK, What: "nf_tables"},
		{Severity: spec.OK, Service: "dns, web", What: "frames reach every node"},
		{Severity: spec.OK, Service: "web", What: "interface eth1"},
		{Severity: spec.OK, Service: "web", What: "tcp/80: nginx answers"},
	}}
	var out strings.Builder
	require.NoError(t, r.print(&out, checkFormat{folded: true}))
	want := `ok    this machine: 2 checks passed
ok    2 services: 3 checks passed (--verbose lists them)
warn  service web: rp_filter is 1
      hint: set it to 2

Passed with 1 warning.
`
	assert.Equal(t, want, out.String())
}
