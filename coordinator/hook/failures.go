package hook

import (
	"fmt"
	"maps"
	"regexp"
	"slices"

	"earshot/coordinator/event"
	"earshot/coordinator/subprocess"
	"earshot/internal/sandbox"
)

// failures has a warning for each hook whose last run failed.
type failures map[event.Type]string

// hookWarning matches these warnings, also those of other nodes.
var hookWarning = regexp.MustCompile(`: hook on_\w+ failed: `)

// note takes in the result of a run; why is empty after a success.
//
// A change of the warning is an event, which runs on_warning or on_cleared. So that this ends, a warning
// keeps its first text, and a run for such an event never clears one.
func (f failures) note(e event.Event, why string) {
	switch {
	case why != "" && f[e.Type] == "":
		f[e.Type] = fmt.Sprintf("hook %s failed: %s", configKey(e.Type), why)
	case why == "" && !hookWarning.MatchString(e.Reason):
		delete(f, e.Type)
	}
}

// Problems names each hook that has failed since its last success and since the last Set.
func (h *Hooks) Problems() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Sorted(maps.Values(h.failed))
}

// explain says how a run has failed, and what to do. The output is left to the log: it may have secrets,
// and the status page has no password.
func explain(args []string, result subprocess.Result, err error) (why, hint string) {
	why, said := result.String(), string(result.Output)
	if err != nil {
		why, said = err.Error(), said+"\n"+err.Error()
	}
	return why, sandbox.ProgramHint(args, said)
}
