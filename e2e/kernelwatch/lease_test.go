package kernelwatch

import (
	"os"
	"testing"

	"github.com/google/nftables"
	"github.com/stretchr/testify/require"

	"earshot/nft/nfttest"
)

func TestMain(m *testing.M) { os.Exit(nfttest.Main(m)) }

// A fault run watches nodes before their first agent has made the tables.
func TestANodeWithoutTablesHasNoLease(t *testing.T) {
	nfttest.NewTestbed(t).Node.Do(func() {
		c, err := nftables.New(nftables.AsLasting())
		require.NoError(t, err)
		defer func() { require.NoError(t, c.CloseLasting()) }()
		for range 2 {
			if left, err := readLease(c); left != 0 || err != nil {
				t.Errorf("a lease of %v, error %v", left, err)
			}
		}
	})
}
