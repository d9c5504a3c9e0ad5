package machine

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/internal/warning"
	"earshot/nft/spec"
)

// A full table concerns clients only if the kernel drops new flows, or may soon.
func TestAFullConntrackTableIsToldAsItIs(t *testing.T) {
	before := &spec.ConntrackUse{Count: 100, Max: 100, Evicted: 1<<32 - 1, Dropped: 7}
	for use, want := range map[spec.ConntrackUse]string{
		{Count: 50, Max: 100, Evicted: 9, Dropped: 9}:         "",
		{Count: 90, Max: 100, Evicted: 1<<32 - 1, Dropped: 7}: warning.ConntrackFull.Code,
		{Count: 100, Max: 100, Evicted: 9, Dropped: 7}:        warning.ConntrackEvicts.Code,
		{Count: 100, Max: 100, Evicted: 9, Dropped: 8}:        warning.ConntrackFull.Code,
	} {
		got := ""
		for _, w := range conntrackWarnings(before, use) {
			got += w.Code
		}
		assert.Equal(t, want, got, "%+v", use)
	}
}
