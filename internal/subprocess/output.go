package subprocess

import (
	"sync"
	"time"
)

// discardPace delays each read of output that is not kept (32 KiB). A program that writes
// without end must not keep the agent busy.
const discardPace = 5 * time.Millisecond

// output keeps the first bytes that are written to it.
type output struct {
	mu   sync.Mutex
	max  int
	data []byte
	cut  bool
}

func newOutput(limit int) *output { return &output{max: max(limit, 0)} }

func (o *output) Write(p []byte) (int, error) {
	if o.keep(p) < len(p) {
		<-time.After(discardPace)
	}
	return len(p), nil
}

func (o *output) keep(p []byte) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	n := min(len(p), o.max-len(o.data))
	o.data = append(o.data, p[:n]...)
	o.cut = o.cut || n < len(p)
	return n
}

// kept returns a copy of the output, and whether it is cut.
func (o *output) kept() ([]byte, bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return append([]byte(nil), o.data...), o.cut
}
