package agent

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"syscall"

	"earshot/cmd/earshot/hint"
)

// listenControl opens the socket for the other commands. Only the agent's user can connect.
func listenControl(path string) (net.Listener, error) {
	conn, err := net.Dial("unix", path)
	if err == nil {
		conn.Close()
		return nil, hint.Add(fmt.Errorf("%w: it listens at socket %s", errRunning, path),
			"stop it first (systemctl stop earshot), or give this one a socket and data_dir of its own")
	}
	if errors.Is(err, syscall.ECONNREFUSED) {
		if info, err := os.Lstat(path); err == nil && info.Mode().Type() != fs.ModeSocket {
			return nil, hint.Add(fmt.Errorf("open control socket: %s is a file of another kind", path),
				"set `socket` to another path, or remove the file")
		}
		if err := os.Remove(path); err != nil { // an agent that died left it
			return nil, fmt.Errorf("remove stale socket: %w", err)
		}
	}
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		return nil, fmt.Errorf("open control socket: %w", err)
	}
	listener, err := net.Listen("unix", path)
	if err != nil {
		return nil, fmt.Errorf("open control socket: %w", err)
	}
	if err := os.Chmod(path, 0o600); err != nil {
		listener.Close()
		return nil, fmt.Errorf("open control socket: %w", err)
	}
	return listener, nil
}
