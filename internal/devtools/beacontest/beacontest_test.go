package beacontest

import (
	"maps"
	"reflect"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/raftstore/transport"
)

func TestTheKeyOfBeaconsIsDerivedAsReleased(t *testing.T) {
	key, err := transport.ParseKey(ClusterKey)
	require.NoError(t, err)
	CheckWritten(t, keySample, key.ForBeacons())
}

// covering returns the names of the samples, and demands that each field is set in one of them.
func covering[M any](t *testing.T, samples map[string]M) []string {
	t.Helper()
	meanings := slices.Collect(maps.Values(samples))
	for _, field := range reflect.VisibleFields(reflect.TypeFor[M]()) {
		sets := func(meaning M) bool { return !reflect.ValueOf(meaning).FieldByIndex(field.Index).IsZero() }
		if !slices.ContainsFunc(meanings, sets) {
			t.Errorf("no sample sets %s.%s", reflect.TypeFor[M]().Name(), field.Name)
		}
	}
	return slices.Collect(maps.Keys(samples))
}

// A recording without a meaning would be checked by no test.
func TestTheSamplesCoverAllFieldsAndRecordings(t *testing.T) {
	names := slices.Concat([]string{keySample},
		covering(t, Survivors()), covering(t, Standings()), covering(t, Promises()), covering(t, Segments()), covering(t, Frames()))
	for name := range recorded() {
		if !slices.Contains(names, name) {
			t.Errorf("%q is recorded, and has no meaning", name)
		}
	}
}
