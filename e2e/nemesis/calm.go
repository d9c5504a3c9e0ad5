package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"strings"
	"syscall"
	"time"

	"earshot/coordinator/leader"
	"earshot/coordinator/lease"
	"earshot/e2e/kernelwatch"
	"earshot/e2e/lab"
)

const (
	// checkEvery is the time between two checks while nothing is broken.
	checkEvery = 10 * time.Second
	// reportEvery is the number of checks for each line of progress.
	reportEvery = 30
)

// logsOfFailures are what agents log when a node loses its lease or its buckets.
func logsOfFailures() []string {
	return []string{leader.LogDead, lease.LogLost, leader.LogGivesWay}
}

// logsOfElections are what an agent logs when it begins to lead. An election is
// no failure: leases go on, so clients do not notice.
func logsOfElections() []string { return []string{"msg=" + leader.LogLeading} }

// calm breaks nothing for some minutes, while busy processes run beside the cluster. No node may
// lose its lease, and no bucket may be without a node.
func calm(ctx context.Context, o options, out io.Writer) (err error) {
	stop, err := keepBusy(o.busy)
	if err != nil {
		return err
	}
	defer stop()
	c, err := newCampaign(ctx, o, out)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.close()) }()
	before, led := len(c.logged(logsOfFailures())), len(c.logged(logsOfElections()))
	end := time.Now().Add(time.Duration(o.calm * float64(time.Minute)))
	var worst time.Duration
	for i := 1; time.Now().Before(end) && ctx.Err() == nil; i++ {
		select {
		case <-ctx.Done():
		case <-time.After(checkEvery):
		}
		until, late := c.monitor.CatchUp(context.Background())
		gap, violations := c.findViolations(until)
		worst = max(worst, gap)
		err = errors.Join(err, late, c.keepGoing(violations))
		if i%reportEvery == 0 {
			err = errors.Join(err, c.keepGoing(c.stopClients()), c.startClients())
			fmt.Fprintf(out, "%9.3fs %d failures in the logs, %d elections, longest gap %.2f leases, %d questions\n",
				until.Seconds(), len(c.logged(logsOfFailures()))-before, len(c.logged(logsOfElections()))-led, float64(worst)/float64(o.lease), c.asked)
		}
		if err != nil {
			return c.explain(err)
		}
	}
	if err := c.keepGoing(c.stopClients()); err != nil {
		return c.explain(err)
	}
	heard := c.logged(logsOfFailures())[before:]
	fmt.Fprintf(out, "%v with %d busy processes: %d failures in the logs, %d elections, longest gap %.2f leases, %d questions; this machine stalled %d times for %v or more\n%s\n",
		c.monitor.Known().Round(time.Second), o.busy, len(heard), len(c.logged(logsOfElections()))-led, float64(worst)/float64(o.lease), c.asked,
		len(c.stallsWithin(kernelwatch.Interval{To: kernelwatch.Never})), lab.ShortestStall, strings.Join(heard[:min(len(heard), shown)], "\n"))
	if len(heard) > 0 || worst > 0 {
		return fmt.Errorf("%w although no fault was injected", errViolation)
	}
	return nil
}

// logged returns the lines of all agents' logs that have one of the texts.
func (c *campaign) logged(texts []string) []string {
	var all []string
	for _, n := range c.Nodes {
		for line := range strings.Lines(n.DebugLog()) {
			for _, a := range texts {
				if strings.Contains(line, a) {
					all = append(all, n.Name+" "+strings.TrimSpace(line))
				}
			}
		}
	}
	return all
}

// keepBusy starts processes that use a processor all the time.
func keepBusy(n int) (stop func(), err error) {
	var all []*exec.Cmd
	stop = func() {
		for _, cmd := range all {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		}
	}
	for range n {
		cmd := exec.Command("sh", "-c", "while :; do :; done")
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
		if err := cmd.Start(); err != nil {
			stop()
			return nil, fmt.Errorf("start a busy process: %w", err)
		}
		all = append(all, cmd)
	}
	return stop, nil
}
