package main

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"
)

// report prints results as they come from several guests, and a summary at the end.
type report struct {
	out     io.Writer
	verbose bool
	began   time.Time

	mu      sync.Mutex
	counts  map[verdict]int
	notable []string                 // failed and skipped tests, with reasons
	cpu     map[string]time.Duration // of QEMU, by kernel
}

func (r *report) booted(b boot, release string, took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.out, "boot  %-20s %s (%v)\n", b, release, took.Round(time.Second))
}

func (r *report) add(b boot, res result, took time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.counts == nil {
		r.counts = map[verdict]int{}
	}
	r.counts[res.verdict]++
	line := fmt.Sprintf("%-4s  %-20s %s", res.verdict, b, res.name)
	if res.verdict != passed {
		line += ": " + res.reason
		r.notable = append(r.notable, line)
	}
	fmt.Fprintf(r.out, "%s (%v)\n", line, took.Round(time.Second))
	if res.verdict == failed || r.verbose {
		for line := range strings.Lines(strings.TrimSpace(res.output)) {
			fmt.Fprintln(r.out, "\t"+strings.TrimSuffix(line, "\n"))
		}
	}
}

// abandon fails tests that a guest did not finish, and the look at its kernel log. why is printed in
// full only once.
func (r *report) abandon(b boot, tests []test, why string) {
	reason, _, _ := strings.Cut(why, "\n")
	for _, t := range tests {
		r.add(b, result{name: t.String(), verdict: failed, reason: "not finished"}, 0)
	}
	r.add(b, result{name: kernelLog, verdict: failed, reason: reason, output: why}, 0)
}

func (r *report) spent(b boot, cpu time.Duration) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cpu == nil {
		r.cpu = map[string]time.Duration{}
	}
	r.cpu[b.name] += cpu
}

// summary returns errFailed if a test has failed.
func (r *report) summary() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	fmt.Fprintf(r.out, "\ntook %v\n", time.Since(r.began).Round(time.Second))
	for _, name := range slices.Sorted(maps.Keys(r.cpu)) {
		fmt.Fprintf(r.out, "CPU time of the guests with %s: %v\n", name, r.cpu[name].Round(time.Second))
	}
	for _, line := range slices.Sorted(slices.Values(r.notable)) {
		fmt.Fprintln(r.out, line)
	}
	fmt.Fprintf(r.out, "%d passed, %d failed, %d skipped\n", r.counts[passed], r.counts[failed], r.counts[skipped])
	if r.counts[failed] > 0 {
		return errFailed
	}
	return nil
}
