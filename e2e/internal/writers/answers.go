package writers

import (
	"fmt"
	"slices"
	"time"
)

// An Answer is that of a node to one request. The times are the client's.
type Answer struct {
	Node, Client string
	Usual        bool
	// Opened is when the connection was there.
	Opened, Sent, Received time.Time
}

// Answers are in the order of their arrival, or nearly so.
type Answers []Answer

// Late returns the answers that break invariant I8: another node had served a whole request between the opening of
// their connection and their own request. No delay of a client can make an answer look like that.
func (all Answers) Late() (late Answers) {
	received := slices.SortedStableFunc(slices.Values(all), func(a, b Answer) int { return a.Received.Compare(b.Received) })
	lastSent := map[string]time.Time{} // of the requests that were answered so far, by node
	for _, a := range slices.SortedStableFunc(slices.Values(all), func(a, b Answer) int { return a.Sent.Compare(b.Sent) }) {
		for ; len(received) > 0 && received[0].Received.Before(a.Sent); received = received[1:] {
			if b := received[0]; b.Sent.After(lastSent[b.Node]) {
				lastSent[b.Node] = b.Sent
			}
		}
		for node, sent := range lastSent {
			if node != a.Node && sent.After(a.Opened) {
				late = append(late, a)
				break
			}
		}
	}
	return late
}

func (a Answer) String() string {
	const layout = "15:04:05.000"
	return fmt.Sprintf("%s answered %s at %s, on a connection of %s", a.Node, a.Client, a.Received.Format(layout), a.Opened.Format(layout))
}

// Since returns the answers to requests from a time on.
func (all Answers) Since(t time.Time) Answers {
	return slices.DeleteFunc(slices.Clone(all), func(a Answer) bool { return a.Sent.Before(t) })
}

// Of returns the answers that a client got.
func (all Answers) Of(client string) Answers {
	return slices.DeleteFunc(slices.Clone(all), func(a Answer) bool { return a.Client != client })
}

// Turns lists the nodes that have answered, once for each time that they began to.
func (all Answers) Turns() (nodes []string) {
	for _, a := range slices.SortedStableFunc(slices.Values(all), func(a, b Answer) int { return a.Opened.Compare(b.Opened) }) {
		nodes = append(nodes, a.Node)
	}
	return slices.Compact(nodes)
}

// LongestWait is the longest time between two answers to the usual client.
func (all Answers) LongestWait() (longest time.Duration) {
	var last time.Time
	for _, a := range all {
		if !a.Usual {
			continue
		}
		if !last.IsZero() {
			longest = max(longest, a.Received.Sub(last))
		}
		last = a.Received
	}
	return longest
}
