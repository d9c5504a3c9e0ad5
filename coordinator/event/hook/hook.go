// Package hook runs an operator's programs when something happens.
//
// Hooks takes events from a listener. Each type of event is a hook with a queue of its own: its
// programs run one after another, in the order of the events. So a slow program delays no other
// hook, and never the agent.
//
// In an agent, on_warning and on_cleared do not run for the listener's events. They page people, so they run for the
// warnings that have lasted: see [Hooks.Page].
package hook

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"earshot/coordinator/event"
	"earshot/internal/subprocess"
	"earshot/internal/supervisor"
	"earshot/internal/text/plain"
)

const (
	// maxQueued is how many events are kept for one hook.
	maxQueued = 256
	// maxOutput is how many bytes of a program's output go to the log.
	maxOutput = 4 << 10
)

// DefaultTimeout is how long a program may run if the config does not say it.
const DefaultTimeout = 10 * time.Second

// Config says what to run.
type Config struct {
	// Commands are programs with their arguments.
	Commands map[event.Type][]string
	// Timeout is how long one program may run.
	Timeout time.Duration
	// DefaultChosen: the config itself says DefaultTimeout.
	DefaultChosen bool
}

// Hooks runs the programs.
type Hooks struct {
	hasRoleBy    func(service string) bool // nil outside an agent
	verdict      func() string             // nil outside an agent
	pages        chan Page
	pagingSet    chan struct{} // closed when a config has had on_warning or on_cleared
	node, socket string
	runner       *subprocess.Runner
	log          *slog.Logger

	mu     sync.Mutex
	config Config
	failed failures // under that config
	queues map[event.Type]*queue
}

// queue has the events that wait for one hook.
type queue struct {
	events []Page
	missed uint64 // events that were dropped, because the queue was full
	busy   bool   // a goroutine works on it
}

// New returns the hooks of a node. Programs find its agent at the socket.
func New(node, socket string, runner *subprocess.Runner, a Agent, log *slog.Logger) *Hooks {
	return &Hooks{
		hasRoleBy: a.HasRoleBy, verdict: a.Verdict,
		node: node, socket: socket, runner: runner, log: log, failed: failures{}, queues: map[event.Type]*queue{},
		pages: make(chan Page), pagingSet: make(chan struct{}),
	}
}

// Agent is what the hooks of an agent know of its cluster.
type Agent struct {
	// HasRoleBy reports whether a service has role_by, and for "" whether any has. The on_role of such a service starts
	// and stops its server, and gets more time by default: see [Hooks.Limit].
	HasRoleBy func(service string) bool
	// Verdict says whether clients are served, in the words of the status. It asks no other node.
	Verdict func() string
}

// Set changes what is run, also for events that wait already. It forgets the failures.
func (h *Hooks) Set(c Config) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.config = c
	h.failed = failures{}
	h.notePaging(c)
}

// Run runs hooks for the events of the listener until ctx ends. Then it ends the programs, too.
func (h *Hooks) Run(ctx context.Context, events *event.Listener) error {
	var working sync.WaitGroup
	defer working.Wait()
	enqueue := func(p Page) {
		needsWorker := h.put(p)
		if needsWorker {
			working.Go(func() { h.work(ctx, p.Type) })
		}
	}
	var seq uint64
	for {
		select {
		case <-ctx.Done():
			return nil
		case p := <-h.pages:
			p.Seq = seq
			enqueue(p)
		case <-events.Wake():
			for _, e := range events.Take() {
				seq = e.Seq
				if h.verdict == nil || !isPage(e.Type) {
					enqueue(Page{Event: e})
				}
			}
		}
	}
}

// put queues the event, and reports whether a goroutine must begin to work on the queue.
func (h *Hooks) put(e Page) (begin bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	ofOther := e.Type.OfNode() && e.Node != h.node
	if len(h.config.Commands[e.Type]) == 0 || ofOther {
		return false
	}
	q := h.queues[e.Type]
	if q == nil {
		q = &queue{}
		h.queues[e.Type] = q
	}
	if len(q.events) >= maxQueued {
		if q.missed == 0 {
			h.log.Warn("a hook is too slow and misses events", "hook", configKey(e.Type), "waiting", len(q.events))
		}
		q.missed++
		return false
	}
	q.events = append(q.events, e)
	begin = !q.busy
	q.busy = true
	return begin
}

// work runs a hook for each event that waits for it.
func (h *Hooks) work(ctx context.Context, t event.Type) {
	for {
		e, c, failed, ok := h.next(ctx, t)
		if !ok {
			return
		}
		if len(c.Commands[t]) > 0 {
			why := h.run(ctx, c, e)
			h.mu.Lock()
			failed.note(e.Event, why) // after a Set, nobody reads this map
			h.mu.Unlock()
		}
	}
}

// next takes the next event. The last one also says how many are missing after it.
func (h *Hooks) next(ctx context.Context, t event.Type) (Page, Config, failures, bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	q := h.queues[t]
	if len(q.events) == 0 || ctx.Err() != nil {
		q.busy = false
		return Page{}, Config{}, nil, false
	}
	e := q.events[0]
	q.events = q.events[1:]
	if len(q.events) == 0 {
		e.Missed, q.missed = q.missed, 0
	}
	return e, h.config, h.failed, true
}

// run returns why the program has failed, or "".
func (h *Hooks) run(ctx context.Context, c Config, e Page) (why string) {
	if err := supervisor.Do("hook", func() { why = h.runProgram(ctx, c, e) }); err != nil {
		return err.Error()
	}
	return why
}

func (h *Hooks) runProgram(ctx context.Context, c Config, e Page) string {
	if e.Verdict == "" && h.verdict != nil {
		e.Verdict = h.verdict()
	}
	e = plain.Strings(e)
	stdin, err := json.Marshal(e.Event)
	if err != nil {
		h.log.Error("cannot run hook", "hook", configKey(e.Type), "error", err)
		return err.Error()
	}
	began := time.Now()
	args := c.Commands[e.Type]
	env := h.environ(e)
	result, err := h.runner.Run(ctx, subprocess.Command{
		Args: passing(env, args), Env: env, Stdin: append(stdin, '\n'), Timeout: c.Timeout, MaxOutput: maxOutput,
	})
	words := []any{"hook", configKey(e.Type), "seq", e.Seq, "took", time.Since(began).Round(time.Millisecond)}
	if e.Type == role {
		words = append(words, "service", e.Service, "role", e.Role)
	}
	if output := strings.TrimSpace(string(result.Output)); output != "" {
		words = append(words, "output", output, "cut", result.Cut)
	}
	switch {
	case ctx.Err() != nil && errors.Is(err, context.Cause(ctx)):
		h.log.Info("hook stopped with the agent", words...)
		return ""
	case err != nil:
		words = append(words, "error", err)
	case !result.OK():
		words = append(words, "result", result.String())
	default:
		h.log.Info("hook ran", words...)
		return ""
	}
	why, hint := explain(args, result, err)
	if hint != "" {
		words = append(words, "hint", hint)
	}
	h.log.Error("hook failed", words...)
	if e.Type == role { // a reload would hide a server that still runs
		hint = cmp.Or(hint, fmt.Sprintf("see `journalctl -u earshot`; hook_timeout gives it %v", c.Timeout))
	}
	return why + "; " + cmp.Or(hint, "see `journalctl -u earshot`, and clear this with `earshot reload`")
}

// environ has the event for the program; docs/config.md lists the variables.
func (h *Hooks) environ(e Page) []string {
	env := []string{"EARSHOT_SOCKET=" + h.socket, "EARSHOT_SELF=" + h.node}
	message := e.Describe()
	if e.Type == role { // other hooks keep the agent's own variable of that name
		env = append(env, "EARSHOT_ROLE="+e.Role)
		message = fmt.Sprintf("%s is %s for %s", e.Node, e.Role, e.Service)
	}
	if e.Status != "" {
		env = append(env, "EARSHOT_STATUS="+e.Status, fmt.Sprintf("EARSHOT_STATUS_CHANGED=%t", e.StatusChanged))
	}
	for _, v := range []struct {
		name  string
		value any
	}{
		{"EVENT", e.Type}, {"SEQ", e.Seq}, {"TIME", e.Time.Format(time.RFC3339Nano)}, {"NODE", e.Node}, {"SERVICE", e.Service},
		{"BUCKETS", e.Buckets}, {"COUNT", e.Count}, {"REASON", e.Reason}, {"EPOCH", e.Epoch}, {"MISSED", e.Missed},
		{"CODE", e.Code}, {"SEVERITY", e.Severity}, {"SUBJECT", e.Subject}, {"MESSAGE", message}, {"VERDICT", e.Verdict},
	} {
		env = append(env, "EARSHOT_"+v.name+"="+fmt.Sprint(v.value))
	}
	return env
}

// configKey is the key of the config that names the hook's program.
func configKey(t event.Type) string { return "on_" + string(t) }

// Names has the type of events for the config key of each hook.
func Names() map[string]event.Type {
	names := map[string]event.Type{configKey(role): role}
	for _, t := range event.Types() {
		// Each event says itself what is missing after it. Only on_role can keep the order of stop and start.
		if t != event.Missed && t != event.Active && t != event.Standby {
			names[configKey(t)] = t
		}
	}
	return names
}
