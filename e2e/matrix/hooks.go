package main

import (
	"bufio"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"earshot/coordinator/api"
	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
)

const onRole = "on_role"

// hooksConfig has each hook write one line to a pipe, which the lab reads.
func hooksConfig(withOnRole bool) string {
	hook := func(name, words string) string {
		return fmt.Sprintf("  %s: [sh, -c, 'echo %[1]s %s >/var/log/hooks']\n", name, words)
	}
	config := "hooks:\n" + hook(onWarning, "$EARSHOT_CODE $EARSHOT_SEVERITY $EARSHOT_VERDICT") + hook(onFail, "$EARSHOT_NODE")
	if withOnRole {
		config += hook(onRole, "$EARSHOT_ROLE")
	}
	return config
}

// hooks notes the runs of a site's hooks, and starts and stops the servers for on_role.
type hooks struct {
	site    *site.Site
	pipes   []*os.File
	readers sync.WaitGroup

	mu   sync.Mutex
	zero time.Time // earlier runs belong to the set-up
	runs []hookRun
	err  error
}

func (h *hooks) listen(n *lab.Node) error {
	path := n.Path("var-log/hooks")
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), unix.Mkfifo(path, 0o600)); err != nil {
		return err
	}
	pipe, err := os.OpenFile(path, os.O_RDWR, 0) // a pipe without a writer would end
	if err != nil {
		return err
	}
	h.pipes = append(h.pipes, pipe)
	h.readers.Go(func() {
		for lines := bufio.NewScanner(pipe); lines.Scan(); {
			h.take(n, strings.Fields(lines.Text()+" -"))
		}
	})
	return nil
}

func (h *hooks) take(n *lab.Node, words []string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case words[0] == onRole && h.site.ByHook:
		h.err = errors.Join(h.err, h.site.RunServers(n, words[1] == api.RoleActive))
	case words[0] != onRole && words[1] != standingWarning && !h.zero.IsZero():
		critical := slices.ContainsFunc(words, func(w string) bool { return w == "critical" || w == api.ServedSome || w == api.ServedNone })
		h.runs = append(h.runs, hookRun{At: since(h.zero), Node: n.Name, Hook: words[0], Code: words[1], Critical: critical})
	}
}

func (h *hooks) begin(zero time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.zero = zero
}

func (h *hooks) seen() []hookRun {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.runs)
}

func (h *hooks) close() error {
	for _, pipe := range h.pipes {
		pipe.Close()
	}
	h.readers.Wait()
	return h.err
}
