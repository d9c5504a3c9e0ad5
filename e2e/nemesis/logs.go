package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"earshot/e2e/kernelwatch"
)

// before and after are the time around a finding for which logs are shown.
const (
	before = 700 * time.Millisecond
	after  = 300 * time.Millisecond
	// endLines is how much of each log is shown after another error.
	endLines = 30
)

// logsAround returns what all agents logged around a time, in order.
func (c *campaign) logsAround(around kernelwatch.Interval) string {
	stamped := regexp.MustCompile(`^time=(\S+) `)
	var lines []string
	for _, n := range c.Nodes {
		for line := range strings.Lines(n.DebugLog()) {
			m := stamped.FindStringSubmatch(line)
			if m == nil {
				continue
			}
			at, err := time.Parse(time.RFC3339, m[1])
			if err != nil {
				continue
			}
			if when := at.Sub(c.monitor.Began()); when > around.From-before && when < around.To+after {
				lines = append(lines, fmt.Sprintf("  %9.3fs %s %s", when.Seconds(), n.Name, strings.TrimSpace(line[len(m[0]):])))
			}
		}
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}
