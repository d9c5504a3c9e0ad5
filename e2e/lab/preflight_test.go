package lab

import (
	"strings"
	"testing"

	"earshot/internal/devtools/testenv"
)

// The hint names the settings that have to change, and no others.
func TestNamespaceHint(t *testing.T) {
	settings := map[string]string{"user.max_user_namespaces": "0", "kernel.unprivileged_userns_clone": "1"}
	hint := namespaceHint(false, func(name string) string { return settings[name] })
	if !strings.Contains(hint, "sysctl user.max_user_namespaces=10000") || strings.Contains(hint, "unprivileged_userns_clone") {
		t.Error(hint)
	}
	testenv.Contains(t, namespaceHint(true, func(string) string { return "" }), "CAP_SYS_ADMIN")
}
