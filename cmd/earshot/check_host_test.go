package main

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/cmd/earshot/cmdtest"
	"earshot/cmd/earshot/config"
	"earshot/coordinator/api"
	"earshot/raftstore/cluster"
)

// A founder that names only itself is warned when it is not alone any more.
func TestCheckWarnsAFounderThatListsOnlyItself(t *testing.T) {
	alone := config.Config{Form: true, Listen: "127.0.0.1:7440", Peers: []string{"127.0.0.1:7440"}}
	joining, more := alone, alone
	joining.Form = false
	more.Peers = append(more.Peers, "127.0.0.2:7440")
	for name, tt := range map[string]struct {
		cfg    config.Config
		status api.Status
		want   int
	}{
		"a cluster of three": {cfg: alone, status: cmdtest.ThreeNodes(), want: 1},
		"still alone":        {cfg: alone, status: api.Status{Nodes: make([]api.NodeStatus, 1)}, want: 0},
		"it may only join":   {cfg: joining, status: cmdtest.ThreeNodes(), want: 0},
		"it names another":   {cfg: more, status: cmdtest.ThreeNodes(), want: 0},
	} {
		assert.Len(t, founderFinding(tt.cfg, tt.status), tt.want, name)
	}
}

func TestTheProposedCheckFitsThePort(t *testing.T) {
	for port, want := range map[string]string{"tcp/25": "tcp://127.0.0.1:25`", "udp/514": "{socket: udp/514}`", "tcp/8000-8999": "tcp://127.0.0.1:8000`"} {
		cfg := config.Config{Services: []cluster.Definition{{Name: "s", Ports: []string{port}}}}
		if got := unchecked(t.Context(), cfg, nil); len(got) != 1 || !strings.Contains(got[0].Fix, want) {
			t.Errorf("%s: %+v, want %s", port, got, want)
		}
	}
}
