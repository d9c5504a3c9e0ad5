package words

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestShortenSplitsNoCharacter(t *testing.T) {
	for most, want := range []string{"…", "f…", "f…", "fü…", "für", "für"} {
		assert.Equal(t, want, Shorten("für", most), "%d bytes", most)
	}
}
