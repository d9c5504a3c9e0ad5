package render

import (
	"bytes"
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// On a terminal each text replaces the one before completely, also if it is shorter.
func TestScreenRedraws(t *testing.T) {
	var out bytes.Buffer
	s := Screen{W: &out, Redraw: true}
	for _, text := range []string{"long line\nsecond\n", "short\n"} {
		require.NoError(t, s.Draw(func(w io.Writer) error { _, err := io.WriteString(w, text); return err }))
	}
	want := "\x1b[2J\x1b[Hlong line\x1b[K\nsecond\x1b[K\n\x1b[J" + "\x1b[Hshort\x1b[K\n\x1b[J"
	assert.Equal(t, want, out.String())
}
