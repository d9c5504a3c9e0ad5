package hint

import (
	"errors"
	"io/fs"
	"syscall"

	"earshot/coordinator/api"
	"earshot/internal/sandbox"
	"earshot/raftstore"
	"earshot/raftstore/transport"
)

// For returns the next step after any error of a command or the agent, or "".
func For(err error) string {
	var remote *api.RemoteError
	if next := sandbox.Hint(err); next != "" { // any other advice would mislead
		return next
	}
	switch {
	case Of(err) != "":
		return Of(err)
	case errors.As(err, &remote):
		return remote.Hint
	case errors.Is(err, fs.ErrPermission):
		return "this needs root: run it with sudo"
	case errors.Is(err, raftstore.ErrDamaged):
		return "move data_dir away and start the agent: the node joins again and gets the state from the others (a cluster of one begins anew with its config)"
	case errors.Is(err, syscall.EROFS):
		return "make the file system writable. After an I/O error the kernel remounts it read-only: `dmesg` says so, and then the disk has to be replaced"
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		return "free some space on the disk of data_dir: `df -h` shows how full it is"
	case errors.Is(err, syscall.EIO):
		return "the disk fails: `dmesg` says more. With an empty data_dir on another disk the node joins again"
	case errors.Is(err, raftstore.ErrSkipsRelease):
		return "install " + raftstore.PreviousRelease + " here, and upgrade all nodes to it first, one at a time; or stop the agents on all nodes with " +
			"`systemctl stop earshot && earshot flush`, and then upgrade them (docs/upgrading.md)"
	case errors.Is(err, raftstore.ErrNobodyToJoin):
		return "run `earshot invite` on a node that runs, and `earshot join` here, or list the nodes of the cluster in `peers`; to create a new cluster with this node, set `form: true`"
	case errors.Is(err, syscall.EADDRNOTAVAIL):
		return "set `listen` to an address of this machine: `ip address` lists them"
	case errors.Is(err, syscall.EADDRINUSE):
		return "another program uses the port, and `ss -ltnp` names it: stop that, or set `listen` to another port"
	case errors.Is(err, transport.ErrWrongKey):
		return "copy the key file of one node to all others; after a key rotation, write the output of `earshot key show` on a member into this node's key file, or use `earshot join`"
	case errors.Is(err, raftstore.ErrKeysDamaged):
		return "delete that file, and write the output of `earshot key show` on a member into this node's key file"
	case errors.Is(err, raftstore.ErrOtherRole):
		return "a node keeps its role. To change it: stop the agent, run `earshot forget` on another node and `earshot flush` here, empty data_dir, and start the agent"
	case errors.Is(err, api.ErrNoAgent):
		return "start the agent: systemctl start earshot (`journalctl -u earshot` says why it ended), or name its socket with --socket"
	}
	return api.HintFor(err)
}
