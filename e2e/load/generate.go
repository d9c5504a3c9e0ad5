package load

import (
	"context"
	"encoding/json"
	"io"
	"net/netip"
	"runtime/metrics"
	"sync"
	"time"
)

// pace is the time between two checks whether new clients are due.
const pace = 2 * time.Millisecond

// maxBacklog is how many clients of an elastic generator may wait for a CPU.
const maxBacklog = 32

// runnable is how many goroutines wait for a CPU.
func runnable() int {
	sample := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(sample)
	return int(sample[0].Value.Uint64())
}

// client makes one or more requests from a source, and reports each.
type client func(ctx context.Context, number int, source netip.Addr, report func(Record))

// generate is the process of a generator.
func generate(p Plan, parent io.Reader, out *json.Encoder) error {
	p, err := p.complete()
	if err != nil {
		return err
	}
	ask, err := p.client()
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go func() {
		_, _ = io.Copy(io.Discard, parent) // until the parent closes the pipe
		cancel()
	}()
	var mu sync.Mutex
	report := func(r Record) {
		mu.Lock()
		defer mu.Unlock()
		if err := out.Encode(r); err != nil {
			cancel() // the parent has gone
		}
	}
	p.drive(ctx, func(number int) {
		ask(ctx, number, p.Sources[number%len(p.Sources)], report)
	})
	return nil
}

func (p Plan) client() (client, error) {
	switch p.Kind {
	case KeepAlive:
		return p.repeat(byInterval, false, p.openHTTP), nil
	case WebSocket:
		return p.repeat(byInterval, false, p.openSocket), nil
	case Interactive:
		return p.repeat(byInterval, false, p.openKeys), nil
	case Download, HalfClosed:
		return p.repeat(byServer, false, p.openStream), nil
	case Flow:
		return p.repeat(byInterval, true, p.openFlow), nil
	case UDP:
		return p.datagram, nil
	case ICMP:
		return p.pinger()
	default:
		return p.request, nil
	}
}

// drive starts clients at the plan's rate and waits for all of them. It does not wait for one
// client before it starts the next.
func (p Plan) drive(ctx context.Context, start func(number int)) {
	var running sync.WaitGroup
	defer running.Wait()
	tick := time.NewTicker(pace)
	defer tick.Stop()
	begin := time.Now()
	for number, forgone := 0, 0; p.Count == 0 || number < p.Count; {
		due := 1 + int(time.Since(begin).Seconds()*float64(p.Rate)) - forgone
		if p.Elastic {
			excess := max(0, due-number-max(0, maxBacklog-runnable()))
			due, forgone = due-excess, forgone+excess
		}
		for ; number < due && (p.Count == 0 || number < p.Count); number++ {
			own := number
			running.Go(func() { start(own) })
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}
