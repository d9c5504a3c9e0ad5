package machine

import (
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/coordtest"
	"earshot/internal/warning"
	"earshot/raftstore/cluster"
)

// A dead node of an older version keeps leases out of the state for ever.
func TestADeadNodeThatKeepsLeasesFromBeingKnownIsNamed(t *testing.T) {
	h := coordtest.NewHistory(t)
	for _, n := range []string{"a", "b", "c"} {
		h.Join(n, 1)
	}
	const lease = 300 * time.Millisecond
	problems := func() []string { return warning.Texts(LeaseWarnings(h.State, "a", lease)) }
	require.Empty(t, problems(), "older ones that live are being upgraded")
	h.Die("c")
	if got := problems(); len(got) != 1 || !strings.Contains(got[0], "`earshot forget c`") {
		t.Fatalf("with a dead one: %q", got)
	}
	h.Must(cluster.Command{NodeSettings: &cluster.NodeSettings{Node: "a", ServerID: "id-a", Weight: 1, Lease: lease}})
	require.Empty(t, problems(), "the state has it")
}
