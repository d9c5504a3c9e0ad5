package process

import (
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// Figures are read from /proc, also if the program's name has spaces and brackets.
func TestUsageOf(t *testing.T) {
	stat := "17 (a) 1 2 b) S 1 17 17 0 -1 4194560 1 0 0 0 150 50 0 0 20 0 9 0 12345 1 2 3"
	cpu, threads, err := parseStat(stat)
	if err != nil || cpu != 2*time.Second || threads != 9 {
		t.Errorf("%v, %d, %v", cpu, threads, err)
	}
	_, _, err = parseStat("17 (a) S 1")
	assert.Error(t, err, "short text taken")
	rss, pss, err := parseRollup("00-ff ---p 0 [rollup]\nRss:   2048 kB\nPss:   1024 kB\nPss_Dirty: 1 kB\n")
	if err != nil || rss != 2<<20 || pss != 1<<20 {
		t.Errorf("%d, %d, %v", rss, pss, err)
	}
	u, err := UsageOf(os.Getpid())
	if err != nil || u.RSS < 1<<20 || u.PSS > u.RSS || u.Threads < 1 || u.Switches == 0 {
		t.Errorf("%+v, %v", u, err)
	}
}
