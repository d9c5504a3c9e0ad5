package agent

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A reader that hangs costs lines, not time. When it goes on, it learns how many.
func TestALogWhoseReaderHangs(t *testing.T) {
	reader, writer, err := os.Pipe()
	require.NoError(t, err)
	defer reader.Close()
	log := OpenLog(writer, func(lost int) []byte { return fmt.Appendf(nil, "%d lost\n", lost) })
	line := []byte(strings.Repeat("x", 999) + "\n")
	const lines = 10_000 // many times what a pipe holds
	for range lines {
		if n, err := log.Write(line); n != len(line) || err != nil {
			t.Fatal(n, err)
		}
	}
	assert.LessOrEqual(t, log.patience(), time.Duration(0), "how long each further line waits")
	read := make([]byte, 1<<20)
	n, err := reader.Read(read)
	require.NoError(t, err)
	whole := strings.Count(string(read[:n]), "\n")
	_, err = log.Write([]byte("next\n"))
	require.NoError(t, err)
	n, err = reader.Read(read)
	if want := fmt.Sprintf("%d lost\nnext\n", lines-whole); err != nil || !strings.HasSuffix(string(read[:n]), want) {
		t.Errorf("after a gap: %q (%v), want %q", read[:min(n, 99)], err, want)
	}
	reader.Close()
	_, err = log.Write(line) // Go would end the process by SIGPIPE for descriptor 2
	assert.NoError(t, err)
}

// A line should cost far less than logWait.
func BenchmarkALogWhoseReaderHangs(b *testing.B) {
	reader, writer, err := os.Pipe()
	require.NoError(b, err)
	defer reader.Close()
	log, line := OpenLog(writer, func(int) []byte { return []byte("lost\n") }), make([]byte, 1000)
	for b.Loop() {
		_, _ = log.Write(line) // it never fails
	}
}
