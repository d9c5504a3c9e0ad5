package formats_test

import (
	"slices"
	"testing"

	"earshot/internal/formats"
	"earshot/raftstore/cluster"
)

// The manual promises that every cluster can go back to 0.6.0 or a later release. TestEachFormatKeepsItsFields notices
// a new field in an old format, and this test a new format.
func TestTheLatestReleaseReadsEveryFormat(t *testing.T) {
	all := formats.Releases()
	oldest := slices.IndexFunc(all, func(r formats.Release) bool { return r.Name == "0.6.0" })
	for _, r := range all[oldest:] {
		if r.Reads != cluster.CommandFormat {
			t.Errorf("%s reads format %d, and this version writes %d: the changelog and docs/upgrading.md promise the way back",
				r.Name, r.Reads, cluster.CommandFormat)
		}
	}
}
