package hook

import (
	"log/slog"
	"testing"
)

func TestRoleHookTimeoutIsLongerOnlyWithRoleBy(t *testing.T) {
	hasRoleBy := func(service string) bool { return service == "db" }
	h := New("n1", "/run/x.sock", nil, Agent{HasRoleBy: hasRoleBy}, slog.New(slog.DiscardHandler))
	h.Set(Config{Timeout: DefaultTimeout})
	if db, web := h.Limit("db"), h.Limit("web"); db != serverTimeout || web != DefaultTimeout {
		t.Errorf("db gets %v, and web %v", db, web)
	}
}
