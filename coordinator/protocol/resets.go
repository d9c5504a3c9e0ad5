package protocol

import "time"

// PathResets asks a node when it last reset the clients of the sender, after a grace whose end the log lacks (G4). The
// request is the sender's name.
const PathResets = "/v1/resets"

// ResetsAnswer has ages, which need no common clock.
type ResetsAnswer struct {
	// Agent is the age of the agent. It knows nothing of the time before.
	Agent time.Duration `json:"agent"`
	// Last has the age of the last such reset, by service.
	Last map[string]time.Duration `json:"last,omitempty"`
}

// NoneFor is for how long the node has certainly reset no client of a service.
func (a ResetsAnswer) NoneFor(service string) time.Duration {
	if age, known := a.Last[service]; known {
		return age
	}
	return a.Agent
}
