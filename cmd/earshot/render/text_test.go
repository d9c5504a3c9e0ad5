package render

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestRoughlyFormatsDurations(t *testing.T) {
	for ms, want := range map[int64]string{
		0: "0s", 10_000: "10s", 59_600: "1m", 60_000: "1m", 90_000: "1m30s", 590_000: "9m50s", 600_000: "10m",
		3_599_700: "1h0m", 5_410_000: "1h30m",
	} {
		assert.Equal(t, want, roughly(ms), "%d ms", ms)
	}
}
