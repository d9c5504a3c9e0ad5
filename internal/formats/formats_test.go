package formats

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestReaders(t *testing.T) {
	latest := Releases()[len(Releases())-1]
	for format, want := range map[int]string{
		1:                "0.1.0 or later",
		8:                "0.4.0 or later",
		9:                "0.4.0 or later",
		10:               "0.5.0 or later",
		11:               "0.6.0 or later",
		latest.Reads + 1: "a release after " + latest.Name,
	} {
		got := Readers(format)
		assert.Equal(t, want, got, "format %d", format)
	}
}
