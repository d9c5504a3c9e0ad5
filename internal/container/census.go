package container

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sync/singleflight"

	"earshot/internal/sockets"
)

// A census is the result of one pass over all processes.
type census struct {
	namespaces     []namespace   // all but the agent's own
	proxies        []procfs.Proc // in this namespace
	began, expires time.Time
}

// A census is good for censusShare times as long as it took, up to censusLasts.
const (
	censusShare = 100
	censusLasts = 5 * time.Second
)

// All ports share the census, so that its cost does not grow with their number.
var (
	lastCensus atomic.Pointer[census]
	counting   singleflight.Group
)

// censusSince returns a census that began after a time, or an older one if that takes too long. It must not make a
// check late.
func censusSince(ctx context.Context, since time.Time) census {
	lastCensus.CompareAndSwap(nil, &census{})
	end := time.After(stepTimeout(ctx, censusLasts))
	for range 2 { // the first may have been under way
		last := *lastCensus.Load()
		if last.began.After(since) && time.Now().Before(last.expires) {
			return last
		}
		done := counting.DoChan("", func() (any, error) {
			c := takeCensus()
			lastCensus.Store(&c)
			return c, nil
		})
		select {
		case <-done:
		case <-end:
			return last
		}
	}
	return *lastCensus.Load()
}

// stepTimeout is how long one step may wait. It leaves time for the steps that follow.
func stepTimeout(ctx context.Context, most time.Duration) time.Duration {
	deadline, has := ctx.Deadline()
	if !has {
		return most
	}
	return min(most, time.Until(deadline)/2)
}

func takeCensus() (c census) {
	c.began = time.Now()
	own := inodeOf("/proc/thread-self/net/" + markFile)
	seen := map[uint64]bool{0: true, own: true}
	// They come in the order of their numbers, so a container's first process usually stands for it.
	all, _ := procfs.AllProcs() // then no container is seen
	for _, process := range all {
		p := sockets.Process(process.PID)
		id := inodeOf(p.Net(markFile))
		if id == own && holders[programOf(process)].proxy {
			c.proxies = append(c.proxies, process)
		}
		if !seen[id] {
			seen[id] = true
			c.namespaces = append(c.namespaces, namespace{p, id})
		}
	}
	c.expires = time.Now().Add(min(censusShare*time.Since(c.began), censusLasts))
	return c
}

func programOf(p procfs.Proc) string {
	name, _ := p.Comm() // the process may have ended
	return name
}
