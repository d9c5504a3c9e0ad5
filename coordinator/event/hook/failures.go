package hook

import (
	"cmp"
	"maps"
	"slices"

	"earshot/coordinator/event"
	"earshot/coordinator/status/warning"
	"earshot/internal/sandbox"
	"earshot/internal/subprocess"
)

// failures has a warning for each hook whose last run failed.
type failures map[event.Type]warning.Warning

// note records the result of a run; why is empty after a success.
//
// A change of the warning is an event, which runs on_warning or on_cleared. So that this ends, a warning
// keeps its first text, and a run for such an event never clears one.
func (f failures) note(e event.Event, why string) {
	switch {
	case why != "" && f[e.Type].Text == "":
		f[e.Type] = warning.HookFailed.Of(configKey(e.Type), "hook %s failed: %s", configKey(e.Type), why)
	case why == "" && e.Code != warning.HookFailed.Code:
		delete(f, e.Type)
	}
}

// Warnings name each hook that has failed since its last success and since the last Set.
func (h *Hooks) Warnings() []warning.Warning {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.SortedFunc(maps.Values(h.failed), func(a, b warning.Warning) int { return cmp.Compare(a.Subject, b.Subject) })
}

// explain says how a run has failed, and what to do. The output is left to the log: it may have secrets,
// and the status page has no password.
func explain(args []string, result subprocess.Result, err error) (why, hint string) {
	why = result.String()
	said := string(result.Output)
	if err != nil {
		why = err.Error()
		said += "\n" + err.Error()
	}
	return why, sandbox.ProgramHint(args, said)
}
