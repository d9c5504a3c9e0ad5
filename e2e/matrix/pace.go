package main

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"time"

	"earshot/e2e/lab"
)

const (
	// betweenStarts spreads the set-ups, which take more CPU time than the plays.
	betweenStarts = 400 * time.Millisecond
	// busiest is the part of the CPU time above which no play starts. On a busier machine, clients fail by themselves.
	busiest = 0.75
	// saturated is the part above which the run takes fewer sites.
	saturated = 0.9
	// settling is how long a change of the limit takes to show. A site costs little until its set-up is over.
	settling = 6 * time.Second
	// recovery is the pause after a high load, in which some plays end.
	recovery = 15 * time.Second
	// firstSitesPerCPU is the limit at the start, and the lowest one. So a run ends on a machine that other work keeps busy.
	firstSitesPerCPU = 2
)

// A siteLimit finds how many sites the machine can run at a time. It grows slowly and falls quickly: the load of a site
// comes some seconds after its start, and agents that have lost their leases take more CPU time.
type siteLimit struct {
	sites, least int
	// load is the recent part of the CPU time that was used.
	load float64
	// grows and falls are the times from which the limit may do so.
	grows, falls time.Time
}

func newSiteLimit(cpus int) *siteLimit {
	return &siteLimit{sites: firstSitesPerCPU * cpus, least: firstSitesPerCPU * cpus}
}

// admits takes in the load since the last call, and reports whether a play may start.
func (l *siteLimit) admits(now time.Time, load float64, running int) bool {
	l.load += (load - l.load) / 4
	switch {
	case l.load > saturated && !now.Before(l.falls):
		l.sites = max(l.least, min(l.sites, running)*3/4)
		l.grows, l.falls = now.Add(recovery), now.Add(recovery)
	case l.load > busiest:
		l.grows = now.Add(recovery)
	case running >= l.sites && !now.Before(l.grows):
		l.sites++
		l.grows = now.Add(settling)
	}
	return running < l.least || running < l.sites && l.load <= busiest
}

// pace lets one play start at a time, while the machine has CPU time to spare. running is the number of plays.
func pace(ctx context.Context, starts chan<- struct{}, running func() int) {
	limit, last := newSiteLimit(runtime.NumCPU()), readCPUTimes()
	for lab.Wait(ctx, betweenStarts) == nil {
		now := readCPUTimes()
		admitted := limit.admits(time.Now(), now.loadSince(last), running())
		last = now
		if !admitted {
			continue
		}
		select {
		case starts <- struct{}{}:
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
