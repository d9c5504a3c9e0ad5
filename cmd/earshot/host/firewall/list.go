package firewall

import (
	"context"
	"fmt"
	"time"

	"earshot/nft"
)

// nft and iptables-nft-save restart their listing after every transaction. Before Linux 5.16, each renewal of the
// lease is one. A listing that takes longer than the time between two of them never ends, and keeps a CPU busy.

// restlessSeconds ends a listing if the ruleset has changed in each of so many seconds in a row.
const restlessSeconds = 5

// list runs a program that lists rules of nf_tables. After one has not ended, no other is started.
func (r *Rules) list(ctx context.Context, args ...string) string {
	if r.unlisted != nil {
		return ""
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	go func() {
		if staysRestless(ctx, time.Tick(time.Second), nft.RulesetGeneration) {
			cancel(fmt.Errorf("the ruleset changes faster than %s can list it", args[0]))
		}
	}()
	out := Exec(ctx, args...)
	if out == "" {
		r.unlisted = context.Cause(ctx)
	}
	return out
}

// staysRestless waits until the generation has changed for restlessSeconds. It returns false if ctx ends first.
func staysRestless(ctx context.Context, eachSecond <-chan time.Time, generation func() uint32) bool {
	last, seconds := generation(), 0
	for seconds < restlessSeconds {
		select {
		case <-ctx.Done():
			return false
		case <-eachSecond:
		}
		seconds++
		current := generation()
		if current == last {
			seconds = 0
		}
		last = current
	}
	return true
}

// Unlisted returns why a listing did not end, or nil. The rules then lack some tables or sets.
func (r Rules) Unlisted() error { return r.unlisted }
