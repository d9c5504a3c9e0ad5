package coordinator

import (
	"errors"
	"net"
	"path/filepath"
	"testing"

	"earshot/coordinator/api"
	"earshot/coordinator/internal/httpapi/handlers"
)

// The agent stood still while an operator gave a command and gave it up. It does nothing when it wakes up.
func TestACommandThatWasGivenUp(t *testing.T) {
	c, store := threeNodes(t)
	socket, err := net.Listen("unix", filepath.Join(t.TempDir(), "agent.sock"))
	if err != nil {
		t.Fatal(err)
	}
	defer socket.Close()
	client, err := net.Dial("unix", socket.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	agent, err := socket.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer agent.Close()
	ctx := handlers.WithConn(t.Context(), agent)
	if _, err := c.server.SetOut(ctx, api.WishRequest{Node: "c", Out: true}); err != nil {
		t.Errorf("while the client waits: %v", err)
	}
	before := store.State()
	client.Close()
	if _, err := c.server.SetOut(ctx, api.WishRequest{Node: "b", Out: true}); !errors.Is(err, handlers.ErrClientGone) || store.State() != before {
		t.Errorf("when it is gone: %v", err)
	}
}
