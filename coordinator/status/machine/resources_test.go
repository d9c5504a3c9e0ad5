package machine

import (
	"io/fs"
	"runtime"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/coordinator/status/warning"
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

// fakeTable has a size, which only the owner of the machine may raise.
type fakeTable struct {
	max      uint32
	readOnly bool
}

func (f *fakeTable) Conntrack() (spec.ConntrackUse, error) { return spec.ConntrackUse{Max: f.max}, nil }

func (f *fakeTable) GrowConntrack(entries int) error {
	if f.readOnly {
		return fs.ErrPermission
	}
	f.max = uint32(entries)
	return nil
}

func TestTheConntrackTableOnlyGrows(t *testing.T) {
	size := uint32(spec.ConntrackSize(runtime.NumCPU()))
	for before, want := range map[fakeTable]uint32{
		{max: 8192}: size, {max: 2 * size}: 2 * size, {max: 0}: 0, {max: 8192, readOnly: true}: 8192, {max: 262144, readOnly: true}: 262144,
	} {
		table := before
		r := Resources{DataDir: t.TempDir(), Table: &table, Listen: func() string { return "" }}
		r.Look()
		assert.Equal(t, want, table.max, "%+v", before)
		assert.Equal(t, want == 8192, strings.Contains(r.Note(), "nf_conntrack_max=262144"), "%+v: %s", before, r.Note())
	}
	assert.Equal(t, []int{262144, 524288}, []int{spec.ConntrackSize(1), spec.ConntrackSize(16)})
}
