package frames

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/nft/nfttest"
)

// An agent listens all the time. Its sockets must not hear the frames that the rules drop, nor those
// that leave.
func TestTapsHearWhatTheRulesLetPass(t *testing.T) {
	w := nfttest.NewTestbed(t)
	go NewTester(NewTaps(w.Node.Conn()), nil).Run(t.Context(), []string{"eth1"})
	const all = "0003" // ETH_P_ALL
	nfttest.Eventually(t, "a socket for each version of IP", func() bool {
		sockets := w.Node.Net("packet")
		protocols := map[string]bool{}
		for _, line := range strings.Split(sockets, "\n")[1:] {
			if fields := strings.Fields(line); len(fields) > 3 {
				protocols[fields[3]] = true
			}
		}
		require.False(t, protocols[all], "a socket hears all frames:\n%s", sockets)
		return protocols["0800"] && protocols["86dd"]
	})
}
