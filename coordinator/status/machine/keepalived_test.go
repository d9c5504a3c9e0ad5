package machine

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/raftstore/cluster"
)

func TestKeepalivedCountsOnlyWithAnAddressThatTheClusterServes(t *testing.T) {
	vip, other := netip.MustParseAddr("10.0.0.20"), netip.MustParseAddr("10.0.0.1")
	for _, c := range []struct {
		nodes      string
		keepalived netip.Addr
		warnings   int
	}{
		{keepalived: vip, warnings: 1},
		{keepalived: other},
		{keepalived: vip, nodes: "keepalived a"},
		{keepalived: vip, nodes: "keepalived-on-a a", warnings: 1},
		{keepalived: vip, nodes: "keepalived-again a"},
	} {
		st := cluster.NewState()
		st.Services["web"] = cluster.Service{Name: "web", Address: netip.PrefixFrom(vip, 24), Nodes: strings.Fields(c.nodes)}
		assert.Len(t, keepalivedWarnings(SharedWithKeepalived(st, []netip.Addr{c.keepalived})), c.warnings, "%+v", c)
	}
}
