package firewall

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"earshot/internal/sockets"
	"earshot/internal/subprocess"
	"earshot/nft"
	"earshot/nft/spec"
)

// The agent has a child read the rules. A large firewall takes time and memory, and the agent has a high priority
// and locked memory.

// readerArg makes this program that child.
const readerArg = "--read-firewall"

// maxReading limits the child's output, in bytes.
const maxReading = 16 << 20

// readerLimit lets the child reach its own limit first, so that it reports its CPU time.
const readerLimit = readLimit + 10*time.Second

type reading struct {
	Obstacles []spec.Obstacle
	// Unread are the sets whose elements do not count.
	Unread []string
	// Unlisted says why a listing did not end.
	Unlisted string
	CPU      time.Duration
}

// IsReader reports whether a Watch has started this process.
func IsReader(args []string) bool { return len(args) == 2 && args[1] == readerArg }

// RunReader answers the query of a Watch, and returns the exit status.
func RunReader(ctx context.Context, in io.Reader, out io.Writer) int {
	var q spec.FirewallQuery
	if err := json.NewDecoder(in).Decode(&q); err != nil {
		return 1
	}
	rules := Read(ctx)
	r := reading{Obstacles: rules.Obstacles(q), Unread: rules.unread}
	if rules.unlisted != nil {
		r.Unlisted = rules.unlisted.Error()
	}
	r.CPU = cpuTime(syscall.RUSAGE_SELF) + cpuTime(syscall.RUSAGE_CHILDREN)
	if err := json.NewEncoder(out).Encode(r); err != nil {
		return 1
	}
	return 0
}

func cpuTime(who int) time.Duration {
	var used syscall.Rusage
	_ = syscall.Getrusage(who, &used) // both values of who are valid
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}

// A Watch is this machine's firewall for the agent.
type Watch struct {
	Plane    *nft.Plane
	Children *subprocess.Runner

	unread atomic.Pointer[[]string]
}

// Watch calls changed whenever Obstacles may have another result, until ctx ends. New entries of a long block list
// are no such change.
func (w *Watch) Watch(ctx context.Context, changed func()) {
	w.Plane.WatchFirewall(ctx, func(set string) {
		unread := w.unread.Load()
		if unread == nil || !slices.Contains(*unread, set) {
			changed()
		}
	})
}

// Obstacles reads the rules. See [Rules.Obstacles].
func (w *Watch) Obstacles(ctx context.Context, q spec.FirewallQuery) (_ []spec.Obstacle, cpu time.Duration, _ error) {
	query, err := json.Marshal(q)
	if err != nil {
		return nil, 0, err
	}
	result, err := w.Children.Run(ctx, subprocess.Command{
		Args: []string{"/proc/self/exe", readerArg}, Stdin: query, Timeout: readerLimit, MaxOutput: maxReading,
	})
	if err != nil {
		return nil, 0, err
	}
	var r reading
	err = json.Unmarshal(result.Output, &r)
	if err != nil {
		return nil, 0, fmt.Errorf("%v: %w", result, err)
	}
	if r.Unlisted != "" {
		return nil, r.CPU, errors.New(r.Unlisted)
	}
	w.unread.Store(&r.Unread)
	return r.Obstacles, r.CPU, nil
}

// HasServer is the function of that name.
func (*Watch) HasServer(p spec.FirewallPort) bool { return HasServer(p) }

// HasServer reports whether a socket of this machine waits for the clients of a port. If not, they lose nothing by
// the firewall.
func HasServer(p spec.FirewallPort) bool {
	all, _ := sockets.Listeners(p.Numbers.Protocol, 0) // then no server is known
	return slices.ContainsFunc(all, func(l sockets.Listener) bool {
		number := l.Address.Port()
		return l.Takes(p.Address) && p.Numbers.First <= number && number <= p.Numbers.Last
	})
}
