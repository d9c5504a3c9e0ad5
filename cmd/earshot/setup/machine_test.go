package setup

import (
	"strings"
	"testing"

	"earshot/cmd/earshot/config"
)

func TestTheNextStepsFitTheImage(t *testing.T) {
	for container, want := range map[string]string{"oci": "docker compose up", "lxc": "earshot agent"} {
		t.Setenv("container", container)
		var out strings.Builder
		Machine{Out: &out, Config: config.DefaultFile}.sayNextSteps()
		if !strings.Contains(out.String(), want) || !strings.Contains(out.String(), "earshot check") {
			t.Errorf("in %s:\n%s", container, &out)
		}
	}
}
