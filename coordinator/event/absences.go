package event

import "time"

// absences has since when nodes are down or out. The cluster's state has no clock, so only the events tell that.
type absences struct {
	began     time.Time // of this process
	down, out map[string]time.Time
}

func newAbsences(began time.Time) absences {
	return absences{began: began, down: map[string]time.Time{}, out: map[string]time.Time{}}
}

func (a absences) note(e Event) {
	switch e.Type {
	case Start: // a node may have come back and failed again while no agent ran here
		clear(a.down)
	case Fail, Stop:
		a.down[e.Node] = e.Time
	case Back:
		delete(a.down, e.Node)
	case Out:
		a.out[e.Node] = e.Time
	case In:
		delete(a.out, e.Node)
	case Leave:
		delete(a.down, e.Node)
		delete(a.out, e.Node)
	}
}

// DownSince is when this agent saw a node fail or stop that is not back. It is zero if the agent has not seen that.
func (h *History) DownSince(node string) time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.away.down[node]
}

// OutSince is since when a node that is out has been so. The time outlasts a restart, because nodes are taken out for
// reboots. If the history lacks the event, it is the start of this agent.
func (h *History) OutSince(node string) time.Time {
	h.mu.Lock()
	defer h.mu.Unlock()
	if since, seen := h.away.out[node]; seen {
		return since
	}
	return h.away.began
}
