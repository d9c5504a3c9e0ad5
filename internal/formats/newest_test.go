package formats_test

import (
	"testing"

	"earshot/internal/formats"
	"earshot/raftstore/cluster"
)

// The manual promises that every cluster can go back to 0.6.0. TestEachFormatKeepsItsFields notices a new field in
// an old format, and this test a new format.
func TestTheLatestReleaseReadsEveryFormat(t *testing.T) {
	all := formats.Releases()
	latest := all[len(all)-1]
	if latest.Reads != cluster.CommandFormat {
		t.Errorf("%s reads format %d, and this version writes %d: the changelog and docs/upgrading.md promise the way back",
			latest.Name, latest.Reads, cluster.CommandFormat)
	}
}
