package hook

import (
	"context"
	"slices"
	"time"

	"earshot/coordinator/event"
	"earshot/coordinator/status/warning"
)

// role is the key of on_role among the commands. No listener gets an event of this type.
const role event.Type = "role"

// Role runs on_role for a service, and waits for its end. It reports whether the program has succeeded, or
// there is none. The caller keeps the runs of a service in order.
func (h *Hooks) Role(ctx context.Context, service string, active bool) bool {
	h.mu.Lock()
	c := h.config
	failed := h.failed
	h.mu.Unlock()
	if len(c.Commands[role]) == 0 {
		return true
	}
	e := event.Event{Type: role, Time: time.Now(), By: h.node, Node: h.node, Service: service, Role: string(event.Standby)}
	if active {
		e.Role = string(event.Active)
	}
	c.Timeout = h.Limit(service)
	why := h.run(ctx, c, Page{Event: e})
	h.mu.Lock()
	defer h.mu.Unlock()
	// A failed start is followed by a stop, whose success must not clear the warning.
	subject := configKey(role) + "/" + service + "/" + e.Role
	if key := event.Type(subject); why == "" {
		delete(failed, key)
	} else if failed[key].Text == "" {
		failed[key] = warning.HookFailed.Of(subject, "hook %s failed for %s as %s: %s", configKey(role), service, e.Role, why)
	}
	return why == ""
}

// HasRole reports whether on_role is set.
func (h *Hooks) HasRole() bool { return !h.RoleIs(Config{}) }

// RoleIs reports whether on_role is the same in another config.
func (h *Hooks) RoleIs(other Config) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Equal(h.config.Commands[role], other.Commands[role])
}

// RoleTime is how long it may take until on_role has run for a new role: the run before must end, too.
func (h *Hooks) RoleTime() time.Duration {
	if !h.HasRole() {
		return 0
	}
	return 2 * h.Limit("")
}

// serverTimeout is what systemd gives a server by default.
const serverTimeout = 90 * time.Second

// Limit is how long a service's server may take to start or to stop.
func (h *Hooks) Limit(service string) time.Duration {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.config.Timeout == DefaultTimeout && !h.config.DefaultChosen && h.hasRoleBy != nil && h.hasRoleBy(service) {
		return serverTimeout
	}
	return h.config.Timeout
}
