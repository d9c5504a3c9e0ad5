package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// Its kernel would reset the SYN-ACK, and kube-proxy drops the segments that follow as invalid.
func TestANodeWithoutTheAddressMakesATestHandshakeH6(t *testing.T) {
	t.Parallel()
	testenv.Tool(t, "nft")
	_, n1, n2 := newMachines(t)
	server, err := load.Serve(newContainer(t, n1.Node), load.Service{Name: n1.Name, HTTP: []string{":80"}})
	require.NoError(t, err)
	t.Cleanup(func() { _ = server.Close() })
	n1.add("/run/proxy.nft", fmt.Sprintf(`table ip proxy {
		chain services { type nat hook prerouting priority -100; ip daddr %s tcp dport 80 dnat to %s; }
		chain invalid { type filter hook forward priority 0; ct state invalid drop; }
	}`+"\n", serviceAddr, containerAddrs[0].Addr()))
	n1.sh("nft -f /run/proxy.nft")
	n2.join(n1.sh(fmt.Sprintf("earshot init %s 80 nodes=n1 check=none", serviceAddr)))
	said, _ := n1.try("earshot check")
	testenv.Contains(t, said, "tcp/80: another node completes a handshake")
}

// The update of a container takes longer than clients need to show the fault, and less than the health check needs.
func TestAHoldDownEndsWhenTheCheckSeesTheServerReturnH5(t *testing.T) {
	longTest(t)
	s := newDNSPair(t)
	s.n1.sh("earshot service set dns check='{dns: 127.0.0.1, name: nas.home.arpa, interval: 500ms, fall: 100}' --yes")
	awaitShares(t, "checked", s.n1, s.n2)
	keepVisiting(t, s.wanted(), 20*time.Millisecond, queries)
	s.n2.stopServer()
	s.warns("cannot_serve", "n2", "udp/53 reach no server")
	s.n2.serve(dnsmasqWithName, 53)
	lab.Eventually(t, moveLimit, "the hold-down ends", func() error {
		said, _ := s.n2.try("earshot status")
		if strings.Contains(said, "reach no server") {
			return errors.New(said)
		}
		return nil
	})
	awaitShares(t, "repaired", s.n1, s.n2)
}
