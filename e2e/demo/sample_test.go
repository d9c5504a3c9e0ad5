package main

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/e2e/load"
)

// at is a moment of the test.
func at(ms int) time.Time { return time.Unix(0, 0).Add(time.Duration(ms) * time.Millisecond) }

// asked is a request from one port, at a moment, that took so many milliseconds.
func asked(port uint16, start, took int, node string, failure load.Failure) load.Record {
	return load.Record{
		Start: at(start), Latency: time.Duration(took) * time.Millisecond, Node: node, Failure: failure,
		Client: netip.AddrPortFrom(netip.IPv4Unspecified(), port),
	}
}

// A request counts in the phase in which it began, or in which the power loss broke it.
func TestRequestsCountInTheirPhase(t *testing.T) {
	acts := []phase{{began: at(0)}, {began: at(1000)}, {began: at(2000), hitsOpen: true}, {began: at(3000)}}
	for _, c := range []struct {
		start, took, want int
	}{
		{start: -5, took: 1, want: 0},
		{start: 10, took: 5, want: 0},
		{start: 999, took: 5, want: 0},
		{start: 1000, took: 5, want: 1},
		{start: 1999, took: 0, want: 1},
		{start: 1500, took: 700, want: 2},
		{start: 2100, took: 2000, want: 2},
		{start: 3000, took: 1, want: 3},
	} {
		if got := phaseOf(acts, asked(1, c.start, c.took, "n1", "")); got != c.want {
			t.Errorf("request at %d ms for %d ms counts in phase %d, not %d", c.start, c.took, got, c.want)
		}
	}
}

// Failures, waits and the slowest answer are counted.
func TestCounts(t *testing.T) {
	s := sample{
		fresh: load.Records{asked(1, 10, 5, "n1", ""), asked(2, 20, 1010, "n2", ""), asked(3, 30, 4000, "", load.Timeout)},
		kept:  load.Records{asked(4, 40, 1, "n1", ""), asked(4, 50, 200, "", load.Reset)},
	}
	c := s.counts([]phase{{began: at(0)}})[0]
	if c.requests != 5 || c.failed() != 2 || c.waited != 1 || c.slowest != 1010*time.Millisecond || kinds(c.failures) != "1 reset, 1 timeout" {
		t.Errorf("%+v", c)
	}
}

// Shares come from the successful answers of the last second.
func TestShares(t *testing.T) {
	s := sample{at: at(2000), fresh: load.Records{
		asked(1, 900, 5, "n3", ""), asked(2, 1100, 5, "n1", ""), asked(3, 1200, 5, "n1", ""),
		asked(4, 1300, 5, "n2", ""), asked(5, 1400, 5, "", load.Refused), asked(6, 980, 500, "n2", ""),
	}}
	if s.share("n1") != 0.5 || s.share("n2") != 0.5 || s.share("n3") != 0 {
		t.Errorf("%v", s.shares())
	}
	assert.False(t, s.allPrompt(), "calm in spite of a failure")
	s.fresh[5].Resent = 1
	if longest, resent := s.waits(at(950)); longest != 500*time.Millisecond || resent != 1 {
		t.Errorf("the longest wait is %v, and %d sent their SYN again", longest, resent)
	}
	if last := s.lastBy("n1", at(1000)); last != 200*time.Millisecond {
		t.Errorf("n1 asked last after %v", last)
	}
	if first, ok := s.firstBy("n2", at(1000)); !ok || first != 300*time.Millisecond {
		t.Errorf("n2 asked first after %v, %v", first, ok)
	}
	if _, ok := s.firstBy("n3", at(1000)); ok {
		t.Error("n3 was not asked")
	}
}

// A broken connection does not count as open.
func TestOpenConnections(t *testing.T) {
	s := sample{kept: load.Records{
		asked(1, 0, 1, "n1", ""), asked(2, 0, 1, "n1", ""), asked(3, 0, 1, "n2", ""),
		asked(1, 100, 1, "n1", ""), asked(2, 100, 1, "", load.Reset),
	}}
	if open := s.open(); open["n1"] != 1 || open["n2"] != 1 {
		t.Errorf("%v", open)
	}
}

// The exit status depends on the phases in which no request may fail.
func TestVerdict(t *testing.T) {
	bad := count{requests: 9, failures: map[load.Failure]int{load.Reset: 1}}
	good := count{requests: 9}
	for _, c := range []struct {
		faultless bool
		count     count
		want      bool
	}{
		{faultless: true, count: good, want: true},
		{faultless: true, count: bad, want: false},
		{faultless: false, count: bad, want: true},
		{faultless: true, count: count{}, want: false},
	} {
		if err := verdict([]phase{{mustNotFail: c.faultless}}, []count{c.count}); (err == nil) != c.want {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
