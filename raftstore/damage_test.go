package raftstore

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// A damaged file gives an error, and never ends the program.
func TestADamagedDatabase(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "raft.db")
	d := testDatabase(t, path)
	require.NoError(t, errors.Join(d.StoreLogs(entries(1, 1000)), d.Close()))
	whole := readFile(t, path)
	open := func(data []byte) error {
		damaged := filepath.Join(dir, "damaged.db")
		require.NoError(t, os.WriteFile(damaged, data, 0o600))
		d, err := openDatabase(damaged)
		if err != nil {
			return err
		}
		return d.Close()
	}
	for _, size := range []int{0, 1, 4096, 8192, 12288, 20480, len(whole) / 2} {
		assert.ErrorIs(t, open(whole[:size]), ErrDamaged, "cut off after %d of %d bytes", size, len(whole))
	}
	random := rand.New(rand.NewPCG(3, 2))
	page := os.Getpagesize()
	somePage := func(data []byte) []byte {
		at := random.IntN(len(data)/page) * page
		return data[at : at+page]
	}
	found := 0
	for i := range 300 {
		data := bytes.Clone(whole)
		switch i % 3 {
		case 0: // 16 bytes changed
			at := random.IntN(len(data)/16) * 16
			for i := range 16 {
				data[at+i] = byte(random.Uint32())
			}
		case 1: // a page is empty
			clear(somePage(data))
		case 2: // a page was written to the place of another one
			copy(somePage(data), somePage(whole))
		}
		switch err := open(data); {
		case errors.Is(err, ErrDamaged):
			found++
		case err != nil:
			t.Errorf("damage %d: %v", i, err)
		}
	}
	assert.NotZero(t, found, "no damage was found")
	t.Logf("%d of 300 files were found damaged", found)
	assert.NoError(t, open(whole), "the whole file")
}
