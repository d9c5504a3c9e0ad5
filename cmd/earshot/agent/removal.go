package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/setup"
	"earshot/raftstore"
)

// forgottenMark is an empty file in the data directory of an agent that has ended because the cluster has
// forgotten it. That may be the result of an `earshot leave` that was interrupted. Unlike setup.LeftMark,
// it does not keep the agent from starting.
const forgottenMark = "forgotten"

// initialFile is the coordinator's record of the config's initial services.
const initialFile = "initial.json"

// errLeft ends the agent with the exit status after which systemd does not restart it.
var errLeft = hint.Add(hint.Misusef("this node has left its cluster"),
	"`earshot leave` finishes the cleanup; to become a node again, run `earshot join`, or empty data_dir and start the agent")

// Removal is what a data directory says about its node's removal from the cluster.
type Removal struct{ DataDir string }

func (r Removal) path(name string) string { return filepath.Join(r.DataDir, name) }

func (r Removal) has(mark string) bool {
	_, err := os.Stat(r.path(mark))
	return err == nil
}

// mark creates an empty file, which also works on a full disk.
func (r Removal) mark(name string) error {
	if err := os.WriteFile(r.path(name), nil, 0o600); err != nil {
		return fmt.Errorf("note in data_dir that this node has left: %w", err)
	}
	dir, err := os.Open(r.DataDir)
	if err != nil {
		return err
	}
	return errors.Join(dir.Sync(), dir.Close())
}

// Done reports whether the cluster has removed the node.
func (r Removal) Done() bool {
	return r.has(setup.LeftMark) || r.has(forgottenMark) && r.has("raft.db")
}

// Seal keeps agents from starting. With its config and key, one would join again as a new node.
func (r Removal) Seal() error { return r.mark(setup.LeftMark) }

// Erase deletes what the node had of the cluster. No agent may run.
func (r Removal) Erase() error {
	startsIn(r.DataDir).end()
	return errors.Join(raftstore.Erase(r.DataDir), os.RemoveAll(r.path(forgottenMark)), os.RemoveAll(r.path(lastGoodFile)),
		os.RemoveAll(r.path(initialFile)))
}

// guard runs an agent, unless the node has left, and notes if the cluster has forgotten it.
func (r Removal) guard(run func() error) error {
	if r.has(setup.LeftMark) {
		return errLeft
	}
	_ = os.Remove(r.path(forgottenMark)) // usually there is none
	err := run()
	if errors.Is(err, raftstore.ErrForgotten) || errors.Is(err, raftstore.ErrKeyReplaced) {
		_ = r.mark(forgottenMark) // the next start tries again
	}
	return err
}

// removed ends the agent for good. The cluster has removed its node.
func (n *node) removed() error {
	err := Removal{n.cfg.DataDir}.Seal()
	n.left(errLeft)
	return err
}
