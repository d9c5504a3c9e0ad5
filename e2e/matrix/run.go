package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"
)

const (
	// tries is how often the lab may fail in a cell, before the run gives up on it. Above all, join may take the active
	// node's probe of the gateway for an address conflict.
	tries = 5
	// longestLag is about the time after which the lab's own clients and servers would spoil a play.
	longestLag    = 500 * time.Millisecond
	progressEvery = time.Minute
)

// A runner plays cells with today's build and with the release, until each has a verdict.
type runner struct {
	today, release *build
	// whole has the release play all cells, and repeats those in which today's build is better, too.
	whole bool
	log   io.Writer

	places *semaphore.Weighted
	// starts has a value when a play may start.
	starts <-chan struct{}
	// play is playCell, or a fake.
	play                  func(ctx context.Context, c cell, bin string) (record, string, error)
	plays, cells, running atomic.Int64
}

// run goes on after a cell that it cannot set up.
func (r *runner) run(ctx context.Context, cells []cell) (err error) {
	// The long ones come first, so that none runs alone in the end.
	cells = slices.SortedStableFunc(slices.Values(cells), func(a, b cell) int { return cmp.Compare(b.length(), a.length()) })
	reporting, stop := context.WithCancel(ctx)
	defer stop()
	go r.reportProgress(reporting, len(cells))
	errs := make([]error, len(cells))
	var all sync.WaitGroup
	for i, c := range cells {
		builds := r.mustPlay(c)
		if len(builds) == 0 {
			r.cells.Add(1)
			continue
		}
		if r.places.Acquire(ctx, int64(len(builds))) != nil {
			break
		}
		all.Go(func() { errs[i] = r.settle(ctx, c, builds) })
	}
	all.Wait()
	if ctx.Err() != nil {
		return errors.New("interrupted: the same command goes on from here, if it has no -fresh")
	}
	return errors.Join(errs...)
}

// settle plays a cell with some builds, whose places it has, and then with those that still must.
func (r *runner) settle(ctx context.Context, c cell, builds []*build) error {
	defer r.cells.Add(1)
	for {
		var sideBySide errgroup.Group
		for _, b := range builds {
			sideBySide.Go(func() error {
				defer r.places.Release(1)
				return r.playOnce(ctx, c, b)
			})
		}
		if err := sideBySide.Wait(); err != nil {
			return err
		}
		builds = r.mustPlay(c)
		if len(builds) == 0 {
			return nil
		}
		if err := r.places.Acquire(ctx, int64(len(builds))); err != nil {
			return err
		}
	}
}

// mustPlay lists the builds whose verdict on a cell is open.
func (r *runner) mustPlay(c cell) []*build {
	today := r.today.outcomesOf(c)
	if today.needPlay() {
		return []*build{r.today}
	}
	if !r.whole && !today.mayBeWorse() {
		return nil
	}
	both := comparison{today, r.release.outcomesOf(c)}
	if both.release.needPlay() {
		return []*build{r.release}
	}
	differ := both.isWorse() || r.whole && both.reversed().isWorse()
	if !differ || both.isCertain() {
		return nil
	}
	return slices.DeleteFunc([]*build{r.release, r.today}, func(b *build) bool { return len(b.outcomesOf(c)) >= playsIfDifferent })
}

func (r *runner) playOnce(ctx context.Context, c cell, b *build) (err error) {
	for range tries {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-r.starts:
		}
		var played record
		r.running.Add(1)
		played, _, err = r.play(ctx, c, b.bin)
		r.running.Add(-1)
		if err == nil && played.Lag > longestLag && len(judge(c, played)) > 0 {
			err = fmt.Errorf("not judged: the machine is so busy that the lab was %v late", played.Lag)
		}
		if err == nil {
			r.plays.Add(1)
			return b.keep(c, played)
		}
		if ctx.Err() == nil {
			reason, _, _ := strings.Cut(err.Error(), "\nlog of ")
			fmt.Fprintf(r.log, "%s with %s: %s\n", c.id(), b.name, strings.Join(strings.Fields(reason), " "))
		}
	}
	return fmt.Errorf("%s with %s: %w", c, b.name, err)
}

func (r *runner) reportProgress(ctx context.Context, cells int) {
	began := time.Now()
	ticker := time.NewTicker(progressEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			fmt.Fprintf(r.log, "%3.0f min: %d of %d cells, %d plays, %d sites at a time\n",
				time.Since(began).Minutes(), r.cells.Load(), cells, r.plays.Load(), r.running.Load())
		}
	}
}
