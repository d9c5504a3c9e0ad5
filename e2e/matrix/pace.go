package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"earshot/e2e/lab"
)

const (
	// betweenStarts spreads the set-ups, which take more CPU time than the plays.
	betweenStarts = 400 * time.Millisecond
	// busiest is the part of the CPU time above which no play starts. On a busier machine, clients fail by themselves.
	busiest = 0.75
	// longestWait lets a run end on a machine that other work keeps busy. It is about as long as a play: with a shorter
	// one, the long plays would add up until they overload a slow machine themselves.
	longestWait = time.Minute
)

// pace lets one play start at a time, while the machine has CPU time to spare.
func pace(ctx context.Context, starts chan<- struct{}) {
	last := readCPUTimes()
	var load float64
	for started := time.Now(); lab.Wait(ctx, betweenStarts) == nil; {
		now := readCPUTimes()
		load = (load + now.loadSince(last)) / 2
		last = now
		if load > busiest && time.Since(started) < longestWait {
			continue
		}
		select {
		case starts <- struct{}{}:
			started = time.Now()
		default:
		}
	}
}

// cpuTimes are those of all CPUs since the boot.
type cpuTimes struct{ busy, idle float64 }

// readCPUTimes returns zero if it cannot read them. Then only -parallel limits the plays.
func readCPUTimes() cpuTimes {
	var user, nice, system, idle, disk, hard, soft, stolen float64
	text, _ := os.ReadFile("/proc/stat")
	_, _ = fmt.Sscan(string(text), new(string), &user, &nice, &system, &idle, &disk, &hard, &soft, &stolen)
	// Work at a low priority gives way.
	return cpuTimes{busy: user + system + hard + soft + stolen, idle: idle + disk + nice}
}

func (t cpuTimes) loadSince(earlier cpuTimes) float64 {
	busy := t.busy - earlier.busy
	return busy / max(1, busy+t.idle-earlier.idle)
}
