package rules

import (
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/nfttest"
)

// A bucket is closing from the beginning of its drain until the next barrier.
func TestClosing(t *testing.T) {
	t.Parallel()
	none := hashmode.Set{}
	tables := open(nfttest.NewTestbed(t))
	index, anew := uint64(0), true
	step := func(own, inherit, drain, take hashmode.Set, want string) {
		t.Helper()
		index++
		s := nfttest.Web(false, own, inherit, drain)
		s.TakingOver = take
		rs := nfttest.WithQueue(index, s)
		if anew {
			write(t, tables, rs)
			anew = false
		} else {
			require.NoError(t, tables.Update(rs))
		}
		k, err := tables.readKernel(kernel{})
		require.NoError(t, err)
		if got := k.contents.buckets[inState(s.Name, stateClosing)]; got.String() != want {
			t.Errorf("map %d: closing %q, want %q", index, got, want)
		}
	}
	step(hashmode.Range(0, 3), hashmode.Range(4, 5), none, hashmode.Range(6, 7), "")
	step(hashmode.Range(1, 3), hashmode.NewSet(5), hashmode.NewSet(0, 4, 8, 9), hashmode.NewSet(7), "0,4") // 8 and 9 were others'
	step(hashmode.Range(1, 3), hashmode.NewSet(5), hashmode.NewSet(4, 7, 8, 9), hashmode.NewSet(0), "4,7") // 0 is to come back
	require.NoError(t, tables.Barrier())
	step(hashmode.Range(2, 3), hashmode.NewSet(5), hashmode.NewSet(1, 4, 7, 8, 9), none, "1")
	step(hashmode.Range(2, 3), none, none, none, "") // dead: it drains nothing
	require.NoError(t, tables.Barrier())
	step(none, none, hashmode.Range(2, 3), none, "2-3")
	anew = true // nobody waits for what is read anew: it was not given away just now
	step(none, none, hashmode.Range(2, 3), none, "")
}
