package main

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// All nodes must get the same result from the same log or state. So these packages use no clock and no random numbers.
func TestDecisionsReadNoClock(t *testing.T) {
	clock := regexp.MustCompile(`\btime\.(Now|Since|Until|After|NewTimer|NewTicker)\b|\brand\.`)
	for _, folder := range []string{"hashmode", "raftstore/cluster", "coordinator/leader/plan"} {
		files, _ := filepath.Glob(filepath.Join("..", "..", folder, "*.go"))
		assert.NotEmpty(t, files, "%s has no files", folder)
		for _, file := range files {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			if found := clock.Find(text); found != nil && !strings.HasSuffix(file, "_test.go") {
				t.Errorf("%s reads %s", file, found)
			}
		}
	}
}
