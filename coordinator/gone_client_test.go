package coordinator

import (
	"errors"
	"net"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/coordinator/server"
)

// The agent stood still while an operator gave a command and gave it up. It does nothing when it wakes up.
func TestCommandOfDisconnectedClientIsNotRun(t *testing.T) {
	c, store := threeNodes(t)
	socket, err := net.Listen("unix", filepath.Join(t.TempDir(), "agent.sock"))
	require.NoError(t, err)
	defer socket.Close()
	client, err := net.Dial("unix", socket.Addr().String())
	require.NoError(t, err)
	agent, err := socket.Accept()
	require.NoError(t, err)
	defer agent.Close()
	ctx := server.WithConn(t.Context(), agent)
	_, err = c.server.SetOut(ctx, api.WishRequest{Node: "c", Out: true})
	assert.NoError(t, err, "while the client waits")
	before := store.State()
	client.Close()
	if _, err := c.server.SetOut(ctx, api.WishRequest{Node: "b", Out: true}); !errors.Is(err, server.ErrClientGone) || store.State() != before {
		t.Errorf("when it is gone: %v", err)
	}
}
