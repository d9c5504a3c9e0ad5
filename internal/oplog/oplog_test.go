package oplog

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestAFailureThatLastsIsLoggedEverMoreRarely(t *testing.T) {
	var r Repeats
	began := time.Now()
	var minutes []int
	told := 0
	const seconds = 3*3600 + 3*60 + 1
	for s := range seconds {
		leftOut, due := r.note("a", began.Add(time.Duration(s)*time.Second))
		if due {
			minutes = append(minutes, s/60)
			told += 1 + leftOut
		}
	}
	if want := []int{0, 1, 3, 7, 15, 31, 63, 123, 183}; !slices.Equal(minutes, want) {
		t.Errorf("logged in the minutes %v, want %v", minutes, want)
	}
	if told != seconds {
		t.Errorf("the lines account for %d of %d failures", told, seconds)
	}

	ended := began.Add(seconds * time.Second)
	if _, due := r.note("b", ended); !due {
		t.Error("another kind is not logged")
	}
	if _, due := r.note("a", ended.Add(overAfter)); !due {
		t.Error("the next incident is not logged")
	}
}

func TestStrangersDoNotFillTheMemory(t *testing.T) {
	var r Repeats
	for i := range 10 * maxKinds {
		r.note(fmt.Sprint(i), time.Now())
	}
	if len(r.kinds) > maxKinds {
		t.Errorf("%d kinds are remembered", len(r.kinds))
	}
}

func TestRawErrorsAreLoggedOnlyAtDebugLevel(t *testing.T) {
	var text strings.Builder
	log := WithPlainErrors(slog.New(slog.NewTextHandler(&text, &slog.HandlerOptions{Level: slog.LevelDebug}))).With("node", "n1")
	err := errors.New(`Post "https://login@192.0.2.1:7440/form/join": context deadline exceeded`)
	log.Warn("a", "error", err, "output", "i/o timeout")
	log.Debug("b", "error", err)
	for _, want := range []string{
		`msg=a node=n1 error="192.0.2.1:7440: no answer in time" output="i/o timeout"`,
		fmt.Sprintf("msg=b node=n1 error=%q", err),
	} {
		if !strings.Contains(text.String(), want) {
			t.Errorf("no %s in:\n%s", want, &text)
		}
	}
}
