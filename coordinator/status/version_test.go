package status

import (
	"strings"
	"testing"

	"earshot/coordinator/api"
	"earshot/internal/warning"
)

func TestAMixedClusterNamesReleasesByNumber(t *testing.T) {
	for reported, want := range map[string]string{
		"v0.0.0-20261218235532-d3166182e542":       "v0.1.0",
		"devel-07c8e8b77211":                       "v0.2.0",
		"v0.0.0-20261226210048-12bdaf126f9e":       "v0.3.0",
		"v0.0.0-20261226210048-12bdaf126f9e+dirty": "v0.0.0-20261226210048-12bdaf126f9e+dirty",
		"devel":      "v0.3.0 or earlier",
		"v0.4.0-rc1": "v0.4.0-rc1",
	} {
		nodes := []api.NodeStatus{{Name: "n1", Version: reported}, {Name: "n2", Version: "v0.5.0"}}
		if got := strings.Join(warning.Texts(versionWarning(nodes)), "\n"); !strings.HasSuffix(got, ": "+want+" on n1, v0.5.0 on n2") {
			t.Errorf("%s: %s", reported, got)
		}
	}
}
