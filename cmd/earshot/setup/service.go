package setup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strconv"
	"strings"
	"time"

	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/host/units"
	"earshot/coordinator/api"
)

const (
	unit = units.Agent
	// startLimit is how long a new node may take until it can answer.
	startLimit = 15 * time.Second
	// shareLimit is how long a node that joins may take to get its share.
	shareLimit = 10 * time.Second
	pollPause  = 100 * time.Millisecond
)

// hasUnit reports whether systemd runs here and knows the agent.
func hasUnit(ctx context.Context) bool {
	if _, err := os.Stat("/run/systemd/system"); err != nil {
		return false
	}
	return systemctl(ctx, "cat", unit) == nil
}

func systemctl(ctx context.Context, args ...string) error {
	_, err := units.Ctl(ctx, args...)
	return err
}

// start starts the agent, also at each boot unless it is on trial, and waits until the status is as it should be.
func (m Machine) start(ctx context.Context, c *changes, wanted func(api.Status) bool) error {
	c.steps = append(c.steps, func() {
		_ = disable(context.WithoutCancel(ctx))
		_, _ = m.Kernel.Flush()
	})
	atBoot := "enable"
	if m.onTrial {
		atBoot = "disable"
	}
	if err := systemctl(ctx, atBoot, unit); err != nil {
		return err
	}
	// This returns at once. If it were interrupted, its request could take effect after the undo.
	if err := systemctl(context.WithoutCancel(ctx), "start", "--no-block", unit); err != nil {
		return err
	}
	if _, err := m.await(ctx, startLimit, wanted); err != nil {
		next := hint.Of(err)
		if next == "" {
			next = "`journalctl -u earshot` tells more"
			if reason := lastError(ctx); reason != nil {
				err = reason
			}
		}
		return hint.Add(fmt.Errorf("start the agent: %w; all changes are undone", err), next)
	}
	return nil
}

// stopWaiting stops an agent that is in no cluster. resume starts it again, and has it start at boot if it did.
func (m Machine) stopWaiting(ctx context.Context) (resume func(), _ error) {
	ctx = context.WithoutCancel(ctx) // Ctrl-C must leave the machine as it was, too
	again := []string{"start", "--no-block", unit}
	if systemctl(ctx, "is-enabled", unit) == nil { // a start that fails disables it
		again = []string{"enable", "--now", "--no-block", unit}
	}
	if err := systemctl(ctx, "stop", unit); err != nil {
		return func() {}, err
	}
	m.say("stopped", "%s, which was in no cluster", unit)
	return func() {
		if err := systemctl(ctx, again...); err != nil {
			m.warn("cannot start "+unit+" again: "+err.Error(), "sudo systemctl "+strings.Join(again, " "))
			return
		}
		m.say("started", "%s again, as it was", unit)
	}, nil
}

// lastError is what the agent said last when it ended.
func lastError(ctx context.Context) error {
	log, err := exec.CommandContext(ctx, "journalctl", "--unit", unit, "--lines", "5", "--output", "cat", "--no-pager").Output()
	if err != nil {
		return nil
	}
	return errorIn(string(log))
}

// notYet is what an agent logs that waits for something, such as a port.
var notYet = regexp.MustCompile(`msg="cannot start yet" reason=("(?:[^"\\]|\\.)*"|\S+)`)

// errorIn returns the last reason in a log why the agent did not start.
func errorIn(log string) error {
	var last error
	for line := range strings.Lines(log) {
		if text, ended := strings.CutPrefix(strings.TrimSpace(line), "earshot: "); ended {
			last = errors.New(text)
		} else if m := notYet.FindStringSubmatch(line); m != nil {
			text, err := strconv.Unquote(m[1])
			if err != nil {
				text = m[1]
			}
			last = errors.New(text)
		}
	}
	return last
}

var errNotYet = errors.New("its cluster has no leader")

// await asks the agent until the status is as it should be. It returns the last one in any case.
func (m Machine) await(ctx context.Context, limit time.Duration, wanted func(api.Status) bool) (latest api.Status, err error) {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	last := errNotYet
	for {
		s, err := m.agent().Status(ctx)
		if err == nil {
			latest = s
		}
		switch {
		case err == nil && wanted(s):
			return s, nil
		case ctx.Err() != nil:
			return latest, last
		case err != nil:
			last = err
		case s.Cluster.Trouble != nil:
			last = hint.Add(errors.New(strings.Join(s.Cluster.Trouble.Why, "; ")), s.Cluster.Trouble.Next)
		default:
			last = errNotYet
		}
		select {
		case <-ctx.Done():
		case <-time.After(pollPause):
		}
	}
}
