package writers

import (
	"fmt"
	"time"
)

// A Reset is the end of a connection that its client wanted to keep. The times are the client's.
type Reset struct {
	// Last is the connection's last answer. It names no node if there was none.
	Last Answer
	// Sent and Failed are the times of the request that has failed. A client that retransmits learns of the end seconds later.
	Sent, Failed time.Time
}

func (r Reset) String() string {
	return fmt.Sprintf("the connection from %s to %s failed at %s", r.Last.Client, r.Last.Node, r.Failed.Format("15:04:05.000"))
}

// RoleMoved reports whether another node had served when a connection failed, or was the next one to serve.
func (all Answers) RoleMoved(r Reset) bool {
	var next *Answer
	for i, a := range all {
		meanwhile := a.Received.After(r.Last.Sent) && a.Opened.Before(r.Failed)
		if meanwhile && a.Node != r.Last.Node {
			return true
		}
		if a.Opened.After(r.Failed) && (next == nil || a.Opened.Before(next.Opened)) {
			next = &all[i]
		}
	}
	return next != nil && next.Node != r.Last.Node
}
