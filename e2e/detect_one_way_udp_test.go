package e2e

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
)

// swallow is a UDP server that never replies. It must get no test datagram.
func swallow(t *testing.T, n *lab.Node) {
	t.Helper()
	conn, err := n.Namespace.ListenPacket("udp", fmt.Sprint(":", logPort))
	require.NoError(t, err)
	ended := make(chan struct{})
	t.Cleanup(func() {
		conn.Close()
		<-ended
	})
	go func() {
		defer close(ended)
		for buf := make([]byte, 1500); ; {
			size, from, err := conn.ReadFrom(buf)
			if err != nil {
				return
			}
			assert.NotZero(t, size, "the server of %s got an empty datagram from %v", n.Name, from)
		}
	}()
}

// The node has never had a client, each node has only one, and its rules do not tell of the fault.
func TestATestDatagramFindsAFilterH4H6(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		nodes       int
		mode, cause string
		v6          bool
	}{
		"in front of the node": {nodes: 2, cause: "a hypervisor's firewall"},
		"on the node":          {nodes: 3, mode: "unicast", cause: "a firewall drops", v6: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			service := web("sourceip", "udp/514")
			service.MACMode = c.mode
			if c.v6 {
				service.Address = sixthAddr.String() + "/64"
			}
			s := newRoutedSite(t, lab.Options{Nodes: c.nodes, Mature: "0s"}, service)
			var clients []visitor
			for i, from := range s.evenSources(c.nodes) {
				swallow(t, s.Nodes[i])
				clients = append(clients, visitor{&lab.Client{Namespace: s.router.Far}, from, s.vip})
			}
			fault := causes()[c.cause]
			fault.do = strings.Replace(fault.do, "tcp dport 80", "udp dport 514", 1)
			repair := s.inflict(fault, s.Nodes[1])
			s.assertCheckFails("udp/514: a datagram from")
			keepVisiting(t, clients, 300*time.Millisecond, sendsTo(logPort))
			givesUp(t, s.Lab, s.Nodes[1], "datagrams to udp/514 reach no server")
			repair()
			whole(t, s.Lab, moveLimit)
			neverGaveUp(t, s.Nodes[0])
		})
	}
}
