package e2e

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
)

// A full disk holds changes up, possibly on all nodes at the same time. So the status warns earlier.
func TestANearlyFullDiskIsToldOf(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 1, Services: map[string]lab.Service{"web": web("sourceip", "tcp/80")}})
	n := l.Nodes[0]
	data, fill := n.Path("data"), n.Path("data/fill")
	require.NoError(t, errors.Join(os.MkdirAll(data, 0o700), unix.Mount("earshot", data, "tmpfs", 0, "size=32m,mode=700")))
	t.Cleanup(func() {
		assert.NoError(t, unix.Unmount(data, unix.MNT_DETACH))
	})
	require.NoError(t, errors.Join(os.WriteFile(fill, make([]byte, 30<<20), 0o600), l.StartAll()))
	warns := func(wanted bool) {
		t.Helper()
		lab.Eventually(t, moveLimit, fmt.Sprintf("the status warns of the disk: %v", wanted), func() error {
			s, err := statusOf(n)
			if got := strings.Contains(strings.Join(s.Warnings, "\n"), "make room"); err == nil && got != wanted {
				err = fmt.Errorf("warnings %q", s.Warnings)
			}
			return err
		})
	}
	warns(true)
	require.NoError(t, os.Remove(fill))
	warns(false)
}

// A disk is full and the reserve of raft.db is spent. The node goes on answering and says what is wrong. When
// somebody makes room, it catches up by itself.
func TestAFullDiskEndsNoAgent(t *testing.T) {
	t.Parallel()
	l := newLab(t, lab.Options{Nodes: 3, Services: map[string]lab.Service{"web": web("sourceip-sourceport", "tcp/80")}})
	n, operator := l.Nodes[2], l.Nodes[0]
	data, fill := n.Path("data"), n.Path("data/fill")
	// The file system is too small for a reserve.
	require.NoError(t, errors.Join(os.MkdirAll(data, 0o700), unix.Mount("earshot", data, "tmpfs", 0, "size=2m,mode=700")))
	t.Cleanup(func() {
		assert.NoError(t, unix.Unmount(data, unix.MNT_DETACH))
	})
	startAgents(t, l)
	require.ErrorIs(t, os.WriteFile(fill, make([]byte, 2<<20), 0o600), unix.ENOSPC, "the disk is not full")
	becomes(t, formLimit, operator, "a warning", func(s status) error {
		if strings.Contains(strings.Join(s.Warnings, "\n"), n.Name+": the disk of "+data+" is full") {
			return nil
		}
		for range 20 { // commands fill what the log's file still has
			if _, err := operator.API.Wish(t.Context(), api.WishRequest{Node: n.Name}); err != nil {
				return err
			}
		}
		return fmt.Errorf("warnings %q", s.Warnings)
	})
	answersAll(t, l)
	require.NoError(t, os.Remove(fill))
	command(t, operator, "out", n.Name)
	sharesBecome(t, operator, n.Name, func(own int) bool { return own == 0 })
	if !n.Running() || leasesLost(n) > 0 {
		t.Errorf("the agent has ended, or lost its lease:\n%s", n.Log())
	}
}
