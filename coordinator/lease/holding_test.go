package lease

import (
	"context"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/coordinator/protocol"
)

const (
	ms          = time.Millisecond
	held        = 270 * ms        // the lease without its margin
	restartHeld = 9 * time.Second // and the restart lease
	moment      = 10 * ms
	noLease     = time.Duration(0)
	never       = time.Hour
)

// holding is a Holder with a model kernel. The test plays the leader and the rest of the node.
type holding struct {
	*Holder
	kernel    *coordtest.ModelKernel
	board     *protocol.ProgressBoard
	written   logText
	began     time.Time
	applied   uint64
	changed   uint64
	overruled bool // the log has no restart lease of the node
	ofTwo     bool // the peer claims if this node is silent
	contested bool // the other node may be about to claim
	noMap     bool // the process has not brought its first map into the kernel
	announced int
	number    atomic.Uint64

	// answer is the leader. At first it goes by reply.
	answer func(ctx context.Context, r protocol.Renewal) (protocol.Grant, error)
	asked  atomic.Int64 // how often answer was called, where the test counts

	leaderMu sync.Mutex
	reply    reply
	received []received
}

// A reply is how the leader answers. The zero value grants everything at once.
type reply struct {
	protocol.Grant
	err error
	// takes is the time for an ordinary lease, and commits that for a restart lease.
	takes, commits time.Duration
}

// received is a request that the leader has got, so long after the test began.
type received struct {
	protocol.Renewal
	at time.Duration
}

func newHolding(t *testing.T) *holding {
	u := &holding{kernel: &coordtest.ModelKernel{HasIndex: true}, board: protocol.NewProgressBoard(), began: time.Now(), applied: 7}
	u.answer = u.byReply
	u.configure(t, u.kernel, 300*ms, 10*time.Second)
	return u
}

// configure replaces the Holder.
func (u *holding) configure(t *testing.T, kernel Kernel, lease, restartLease time.Duration) {
	timing, err := protocol.NewTiming(lease, 4*ms, restartLease)
	require.NoError(t, err)
	u.Holder = NewHolder(timing, kernel, u, u, u.board, slog.New(slog.NewTextHandler(&u.written, nil)))
}

// withHolder runs a subtest with a fake clock, and a leader that grants everything.
func withHolder(t *testing.T, name string, test func(*testing.T, *holding)) {
	t.Run(name, func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(t, newHolding(t)) })
	})
}

// start runs the Holder until the test ends, or until stop is called.
func (u *holding) start(t *testing.T) (stop func()) {
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- u.Run(ctx) }()
	stop = sync.OnceFunc(func() {
		cancel()
		assert.NoError(t, <-done, "error of Run")
	})
	t.Cleanup(stop)
	synctest.Wait()
	return stop
}

// until lets the time pass until so long after the test began.
func (u *holding) until(at time.Duration) {
	time.Sleep(at - time.Since(u.began))
	synctest.Wait()
}

// within is a context that ends after a time.
func within(t *testing.T, limit time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), limit)
	t.Cleanup(cancel)
	return ctx
}

func (u *holding) Renew(ctx context.Context, r protocol.Renewal) (protocol.Grant, error) {
	u.leaderMu.Lock()
	u.received = append(u.received, received{r, time.Since(u.began)})
	u.leaderMu.Unlock()
	return u.answer(ctx, r)
}

func (u *holding) byReply(ctx context.Context, r protocol.Renewal) (protocol.Grant, error) {
	u.leaderMu.Lock()
	reply := u.reply
	u.leaderMu.Unlock()
	wait := reply.takes
	if r.RestartLease > 0 {
		wait = reply.commits
	}
	if wait > 0 && !protocol.Pause(ctx, wait) {
		return protocol.Grant{}, ctx.Err()
	}
	return reply.Grant, reply.err
}

func (u *holding) leaderReplies(r reply) {
	u.leaderMu.Lock()
	defer u.leaderMu.Unlock()
	u.reply = r
}

// askedAt lists the milliseconds at which the leader has got requests of a kind.
func (u *holding) askedAt(kind func(protocol.Renewal) bool) string {
	u.leaderMu.Lock()
	defer u.leaderMu.Unlock()
	var times []string
	for _, r := range u.received {
		if kind(r.Renewal) {
			times = append(times, strconv.FormatInt(r.at.Milliseconds(), 10))
		}
	}
	return strings.Join(times, " ")
}

func ordinary(r protocol.Renewal) bool { return r.RestartLease == 0 }

func forRestart(r protocol.Renewal) bool { return r.RestartLease > 0 }

func (u *holding) lastRequest() received {
	u.leaderMu.Lock()
	defer u.leaderMu.Unlock()
	return u.received[len(u.received)-1]
}

// heartbeat brings a grant for a request of this moment.
func (u *holding) heartbeat(g protocol.Grant) {
	r, _ := u.Exchange(protocol.HeartbeatGrant{})
	u.Exchange(protocol.HeartbeatGrant{Process: r.Process, Number: r.Number, Grant: g})
	synctest.Wait()
}

// signalled takes the signal of a channel, if it has one.
func signalled(ch chan struct{}) bool {
	select {
	case <-ch:
		return true
	default:
		return false
	}
}

// A logText can be read while the Holder runs.
type logText struct {
	mu   sync.Mutex
	text strings.Builder
}

func (l *logText) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.text.Write(line)
}

func (u *holding) logged(text string) int {
	u.written.mu.Lock()
	defer u.written.mu.Unlock()
	return strings.Count(u.written.text.String(), text)
}

func (u *holding) Renewal() protocol.Renewal {
	return protocol.Renewal{Node: "a", Number: u.number.Add(1)}
}

func (u *holding) Applied() uint64 { return u.applied }

func (u *holding) Changed() uint64 { return u.changed }

func (u *holding) Restarting() bool { return !u.overruled }

func (u *holding) HasMap() bool { return !u.noMap }

func (u *holding) Announce() { u.announced++ }

func (u *holding) MayBegin() bool { return !u.contested }

func (u *holding) OfTwo() bool { return u.ofTwo }

// kernelLeft is what the kernel says of the lease.
func (u *holding) kernelLeft() time.Duration {
	left, _ := u.kernel.LeaseLeft()
	return left
}

// kernelEnd is when the kernel's lease ends, from the beginning of the test.
func (u *holding) kernelEnd() time.Duration { return time.Since(u.began) + u.kernelLeft() }

// grantFor brings a grant with that much time left, which needs a map.
func (u *holding) grantFor(left time.Duration, mapIndex uint64) {
	u.take(u.leaseOf(time.Now().Add(left-held), protocol.Grant{Bound: mapIndex}))
}
