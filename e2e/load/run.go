package load

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"earshot/e2e/lab"
)

// Run is a running generator.
type Run struct {
	*child
	finished chan struct{}

	mu      sync.Mutex
	records []Record
	err     error
}

// Start starts a generator in the namespace. Call Stop, or Wait if the plan has a count.
func Start(n *lab.Namespace, p Plan) (*Run, error) {
	if _, err := p.complete(); err != nil {
		return nil, err
	}
	if p.Kind == UDP || p.FreshPorts {
		p.FirstPort = sourcePorts.reserve(n, p.Count)
	}
	c, err := startRole(n, roleGenerate, p, "")
	if err != nil {
		return nil, err
	}
	r := &Run{child: c, finished: make(chan struct{})}
	go r.collect()
	return r, nil
}

func (r *Run) collect() {
	defer close(r.finished)
	for {
		var record Record
		err := r.lines.Decode(&record)
		r.mu.Lock()
		switch {
		case err == nil:
			r.records = append(r.records, record)
		case !errors.Is(err, io.EOF):
			r.err = fmt.Errorf("read from generator: %w", err)
		}
		r.mu.Unlock()
		if err != nil {
			return
		}
	}
}

// Records are the finished requests, in the order of their end.
func (r *Run) Records() Records {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Clone(r.records)
}

// Count is the number of finished requests. It is cheaper than Records.
func (r *Run) Count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.records)
}

// Await waits until at least n requests have finished.
func (r *Run) Await(n int, limit time.Duration) error {
	return lab.Poll(context.Background(), limit, func() error {
		if got := r.Count(); got < n {
			return fmt.Errorf("%d requests of %d", got, n)
		}
		return nil
	})
}

// AwaitMore waits until n more requests have finished.
func (r *Run) AwaitMore(n int, limit time.Duration) error { return r.Await(r.Count()+n, limit) }

// Stop starts no more requests, waits for the running ones, and returns all.
func (r *Run) Stop() (Records, error) {
	r.stop.Close()
	return r.Wait()
}

// Wait waits until a plan with a count is finished, and returns all requests.
func (r *Run) Wait() (Records, error) {
	<-r.finished
	status, err := r.Process.Wait(context.Background())
	r.close()
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.err != nil:
		return r.records, r.err
	case err != nil:
		return r.records, err
	case status != 0:
		return r.records, fmt.Errorf("generator ended with status %d", status)
	}
	return r.records, nil
}
