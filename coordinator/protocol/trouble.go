package protocol

import (
	"fmt"
	"sync"
)

// Trouble keeps the last error of something that is tried again and again: the status shows it,
// and the log gets each new text once.
type Trouble struct {
	mu  sync.Mutex
	err error
}

// Note records how the last try ended. It reports whether that is news: another text than before, the first error, or
// the first success after one.
func (t *Trouble) Note(err error) (news bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	news = fmt.Sprint(err) != fmt.Sprint(t.err)
	t.err = err
	return news
}

// Err is why the last try failed, or nil.
func (t *Trouble) Err() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.err
}
