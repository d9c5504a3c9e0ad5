package e2e

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// filterOutput gives the node's firewall rules for its own packets.
func (h containerHost) filterOutput(rules string) {
	h.t.Helper()
	h.sh(fmt.Sprintf("nft 'table inet wall { chain out { type filter hook output priority 0; %s; }; }'", rules))
}

// An engine publishes the port before the container has a network or a process.
func TestAContainerThatStartsDoesNotPassItsCheck(t *testing.T) {
	longTest(t)
	h := newContainerHost(t, serviceAddr, 30, anyOwnAddress)
	server := h.listen("udp", ":80")
	first, err := h.container.Start(lab.Command{Path: "sleep", Args: []string{"infinity"}})
	require.NoError(t, err)
	h.sh(fmt.Sprintf("earshot init %s udp/3000", h.vip))
	h.awaitVerdict("check passed")
	server.Close()
	h.awaitVerdict("no server listens")
	before := h.file("/run/agent.log")

	h.sh(fmt.Sprint("kill ", first.Pid()))
	h.filterOutput("udp dport 80 counter")
	h.sh("until nft list table inet wall | grep -qE 'packets ([4-9]|[0-9]{2})'; do sleep 0.1; done") // more attempts than rise
	testenv.NotContains(t, h.file("/run/agent.log")[len(before):], "health check passed")
	h.awaitVerdict("check passed") // it may be a server that cannot be seen
}

func TestARuleForTheNodesOwnPacketsDoesNotFailItsServer(t *testing.T) {
	longTest(t)
	h := newContainerHost(t, serviceAddr, 31, "ip daddr 192.0.2.1")
	server, err := h.lab.Nodes[0].ListenPacket("udp", ":3000")
	require.NoError(t, err)
	defer server.Close()
	inhabit(t, h.lab.Nodes[1].Namespace)
	h.sh("nft add rule inet engine output udp dport 3000 dnat ip to 192.168.56.12:9")
	testenv.NotContains(t, h.sh(fmt.Sprintf("earshot init %s udp/3000", h.vip)), "the container", "unchecked", "cannot be seen")
	h.awaitVerdict("check passed")
}

func TestAQuietConnectionDoesNotMakeAContainerBusy(t *testing.T) {
	longTest(t)
	for i, dialed := range []string{"192.168.56.11", serviceAddr.String()} {
		t.Run(dialed, func(t *testing.T) {
			t.Parallel()
			h := newContainerHost(t, serviceAddr, 32+i, anyOwnAddress)
			inhabit(t, h.container)
			h.initAndLoseServer("tcp", ":80", "")
			server := h.listen("tcp", ":80").(net.Listener)
			h.awaitVerdict("check passed")
			awaitShares(t, "it serves", h.machine)
			client, err := h.lab.Clients[0].Dial(t.Context(), "tcp", dialed+":3000")
			require.NoError(t, err)
			defer client.Close()
			_, err = client.Write([]byte{1})
			require.NoError(t, err)
			conn, err := server.Accept()
			require.NoError(t, err)
			defer conn.Close()
			_, err = conn.Read(make([]byte, 1))
			require.NoError(t, err)
			if dialed == serviceAddr.String() { // its entry then looks a minute old
				h.sh("f=/proc/sys/net/netfilter/nf_conntrack_tcp_timeout_established; echo $(($(cat $f) + 60)) >$f")
			}
			h.visit()
			h.awaitVerdict("hangs")
			testenv.NotContains(t, h.file("/run/agent.log"), "too busy")
		})
	}
}

func TestAContainerIsCheckedBehindTheNodesFirewall(t *testing.T) {
	longTest(t)
	for i, tt := range []struct{ name, network, rule string }{
		{"by interface", "tcp", "oifname pod0 ct state new drop"},
		{"by address", "udp", "ip daddr 172.17.0.0/24 ct state new drop"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			h := newContainerHost(t, serviceAddr, 34+i, anyOwnAddress)
			inhabit(t, h.container)
			h.initAndLoseServer(tt.network, ":80", "")
			h.filterOutput(tt.rule)
			server := h.listen(tt.network, ":80")
			h.awaitVerdict("check passed")
			server.Close()
			h.awaitVerdict("no server listens")
		})
	}
}

func TestTheSocketCheckFollowsAChangedRule(t *testing.T) {
	longTest(t)
	h := newContainerHost(t, serviceAddr, 36, anyOwnAddress)
	inhabit(t, h.container)
	h.listen("udp", ":80")
	h.sh(fmt.Sprintf("earshot init %s udp/3000", h.vip))
	h.awaitVerdict("check passed")
	h.filterOutput("udp dport 80 counter")
	for searches := range 10 { // by then, pauses that went on doubling would take minutes
		lab.Eventually(t, formLimit, "the check searches again", func() error {
			counter := h.sh("nft list table inet wall")
			if strings.Contains(counter, fmt.Sprintf("packets %d ", searches)) {
				return fmt.Errorf("%d searches", searches)
			}
			return nil
		})
	}
	h.sh("nft insert rule inet engine output udp dport 3000 dnat ip to 172.17.0.36:81")
	h.awaitVerdict("which leads to 172.17.0.36:81")
}
