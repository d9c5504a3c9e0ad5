//go:build linux

package conn

import (
	"encoding/binary"
	"encoding/hex"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/mdlayher/netlink"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

// TransactWith patches and sends what the library's test hook sees: each message once, without the
// marks of the batch, and asking for no reply. See internal/devtools/pinned.
func TestTheLibraryWritesKnownBytes(t *testing.T) {
	messages, err := messagesOf(func(c *nftables.Conn) ([]netlink.Message, error) {
		table := &nftables.Table{Name: "t", Family: nftables.TableFamilyINet}
		err := c.AddSet(&nftables.Set{Table: table, Name: "s", ID: 1, KeyType: nftables.TypeIPAddr}, nil)
		c.AddRule(&nftables.Rule{Table: table, Chain: &nftables.Chain{Name: "c"}, Exprs: []expr.Any{&expr.Notrack{}}})
		return nil, err
	})
	require.NoError(t, err)
	require.Len(t, messages, 2)
	for i, want := range []struct {
		kind         netlink.HeaderType
		littleEndian string
	}{
		{unix.NFT_MSG_NEWSET, "01000000" + "0600010074000000" + "0600020073000000" + // inet, table t, set s
			"0800030000000000" + "0800040000000007" + "0800050000000004" + "08000a0000000001"}, // flags, key type and length, id
		{unix.NFT_MSG_NEWRULE, "01000000" + "0600010074000000" + "0600020063000000" + // inet, table t, chain c
			"0800090000000001" + // its id in the transaction
			"14000480" + "10000180" + "0c0001006e6f747261636b00"}, // one expression
	} {
		m := messages[i]
		if m.Header.Type != unix.NFNL_SUBSYS_NFTABLES<<8|want.kind || m.Header.Flags&(netlink.Acknowledge|netlink.Echo) != 0 {
			t.Errorf("message %d has the header %+v", i, m.Header)
		}
		if got := hex.EncodeToString(m.Data); binary.NativeEndian.Uint16([]byte{1, 0}) == 1 && got != want.littleEndian {
			t.Errorf("message %d:\ngot  %s\nwant %s", i, got, want.littleEndian)
		}
	}
}
