package grid

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitsEndOnTheGrid(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(Near(step) + 30*time.Millisecond)
		for ms, want := range map[time.Duration]time.Duration{0: 0, 50: 50, 200: 171, 300: 300, 1000: 975} {
			if got := Near(ms * time.Millisecond); got != want*time.Millisecond {
				t.Errorf("%d ms become %v", ms, got)
			}
		}
	})
}
