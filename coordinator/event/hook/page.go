package hook

import (
	"context"

	"earshot/coordinator/event"
)

// A Page is an event with what its hook is told about the cluster.
type Page struct {
	event.Event
	// Verdict says whether clients are served.
	Verdict string
	// Status is the first line of `earshot status`. Only on_warning and on_cleared get it, because it takes a request
	// to the leader.
	Status string
	// StatusChanged: the previous run of either hook had another Status. One fault often has several warnings, and
	// this lets a program send one message for them.
	StatusChanged bool
}

// isPage reports whether the hook of a type pages people.
func isPage(t event.Type) bool { return t == event.Warning || t == event.Cleared }

// Page has on_warning or on_cleared run. It waits for [Hooks.Run], but not for the program.
func (h *Hooks) Page(ctx context.Context, p Page) {
	select {
	case h.pages <- p:
	case <-ctx.Done():
	}
}

// PagingSet is closed as soon as a config has on_warning or on_cleared.
func (h *Hooks) PagingSet() <-chan struct{} { return h.pagingSet }

// notePaging closes pagingSet for the first such config. The caller has mu.
func (h *Hooks) notePaging(c Config) {
	if len(c.Commands[event.Warning])+len(c.Commands[event.Cleared]) == 0 {
		return
	}
	select {
	case <-h.pagingSet:
	default:
		close(h.pagingSet)
	}
}
