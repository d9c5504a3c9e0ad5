package server

import (
	"net/netip"
	"strings"
	"testing"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/cluster"
)

func TestASocketCheckReplacesEachCheckOfTheVirtualIP(t *testing.T) {
	for port, c := range map[string]cluster.Check{
		"tcp/80":   {Kind: "http", Target: "http://[fd00::1]/private"},
		"tcp/443":  {Kind: "https", Target: "https://[fd00::1]/"},
		"tcp/81":   {Kind: "tcp", Target: "[fd00::1]:81"},
		"tcp/25":   {Kind: "banner", Target: "smtp", Address: "fd00::1"},
		"udp/53":   {Kind: "dns", Target: "fd00::1"},
		"tcp/5353": {Kind: "dns", Target: "[fd00::1]:5353", Transport: "tcp"},
	} {
		d := cluster.Definition{Name: "web", Address: netip.MustParsePrefix("fd00::1/128"), Checks: []cluster.Check{c, c}}
		got := oneActiveAt([]cluster.Definition{d})
		if !strings.Contains(got, " check='[{socket: "+port+"}]'`") {
			t.Errorf("%v: %s", c, got)
		}
	}
}

func TestNoMergeLosesNodesOrAFilesCheck(t *testing.T) {
	for _, other := range []cluster.Definition{{Name: "api", LocalCheck: true}, {Name: "api", Nodes: []string{"n1"}}} {
		got := oneActiveAt([]cluster.Definition{{Name: "web"}, other})
		if strings.Contains(got, "sudo") || !strings.Contains(got, "merge api into web") {
			t.Error(got)
		}
	}
}

func TestTheCommandForOneActiveNodeReplacesLastNode(t *testing.T) {
	got := oneActiveAt([]cluster.Definition{{Name: "web", QuorumLoss: cluster.QuorumLossLastNode}})
	testenv.Contains(t, got, " quorum_loss=survive`")
}
