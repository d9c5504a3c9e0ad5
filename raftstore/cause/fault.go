package cause

// A Fault is one reason why a node cannot serve a service. Code decides by the Cause. The Text is for operators,
// and is what the node sends to the leader. An empty Text means that there is no fault.
type Fault struct {
	Cause Cause
	Text  string
}

// Faults has at most one fault for each service.
type Faults map[string]Fault

// All returns faults that have the same cause, from texts by service.
func All(c Cause, texts map[string]string) Faults {
	faults := make(Faults, len(texts))
	for service, text := range texts {
		faults[service] = Fault{Cause: c, Text: text}
	}
	return faults
}

// Cause returns the cause of a service's fault, or None.
func (f Faults) Cause(service string) Cause {
	if f[service].Text == "" {
		return None
	}
	return f[service].Cause
}

// Texts returns the faults in the form that nodes send and store.
func (f Faults) Texts() map[string]string {
	texts := make(map[string]string, len(f))
	for service, fault := range f {
		texts[service] = fault.Text
	}
	return texts
}

// A Source is a detector that reports all its faults at once. Each report replaces the source's previous one.
type Source int

// The sources. A cause without one comes from a health check, a hold-down, or the service's definition.
const (
	FromInterfaces Source = iota + 1
	FromSegment
	FromFirewall
)
