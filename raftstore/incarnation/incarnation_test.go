package incarnation

import (
	"errors"
	"fmt"
	"math"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestBootsOfOneImageHaveDifferentNumbersV1(t *testing.T) {
	for _, clock := range []time.Time{{}, time.Unix(0, 0), time.Now(), time.Unix(0, math.MaxInt64)} {
		const saved = 1 << 50
		first := First(saved, clock)
		if first < saved+gap || first > highest {
			t.Errorf("at %v: %d leaves no room", clock, first)
		}
		second, third := First(saved, clock), First(saved, clock)
		if first == second && first == third {
			t.Errorf("at %v: each boot has %d", clock, first)
		}
	}
}

func TestTheFirstNumberIsJustAboveTheClockV1(t *testing.T) {
	now := time.Now()
	ahead := time.Unix(0, First(7, now)).Sub(now)
	if ahead <= 0 || ahead > 20*time.Millisecond {
		t.Errorf("it is %v ahead", ahead)
	}
}

func TestNumberPassesOnlyAnotherIncarnationV1(t *testing.T) {
	for name, c := range map[string]struct {
		process uint64
		beacon  uint32
		passes  bool
	}{
		"nothing":             {process: 0, beacon: 0, passes: false},
		"an earlier process":  {process: 6, beacon: 99, passes: false},
		"an earlier beacon":   {process: 7, beacon: 4, passes: false},
		"the last beacon":     {process: 7, beacon: 5, passes: false},
		"one that is to come": {process: 7, beacon: 6, passes: true},
		"a later process":     {process: 1 << 40, beacon: 1, passes: true},
		"the highest":         {process: highest, beacon: 1, passes: true},
		"an overflow":         {process: math.MaxInt64, beacon: 1, passes: false},
		"a negative number":   {process: math.MaxUint64, beacon: 1, passes: false},
	} {
		n := New(7)
		n.Remembered(c.process, c.beacon, 5)
		got := n.Load()
		if c.passes && got <= int64(c.process) || !c.passes && got != 7 {
			t.Errorf("%s: the number is %d", name, got)
		}
		if n.PassedSince(time.Time{}) != c.passes || (len(n.Passed) == 1) != c.passes || n.PassedSince(time.Now().Add(time.Second)) {
			t.Errorf("%s: passed at %v, with %d signals", name, n.passedAt, len(n.Passed))
		}
		n.Remembered(c.process, c.beacon, 5)
		assert.Equal(t, got, n.Load(), "%s: a recording counts twice", name)
	}
}

func TestARefusalNamesTheNumberV1(t *testing.T) {
	n := New(7)
	refusal := errors.New(fmt.Sprint("no leader: ", Refusal(1<<60)))
	if n.Answered(7, nil) || n.Answered(7, errors.New("timeout")) || n.Answered(6, refusal) || n.Answered(7, Refusal(math.MaxInt64)) {
		t.Fatalf("asks again, as %d", n.Load())
	}
	if !n.Answered(7, refusal) || n.Load() <= 1<<60 {
		t.Errorf("the number is %d", n.Load())
	}
}
