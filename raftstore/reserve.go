package raftstore

import (
	"os"

	"golang.org/x/sys/unix"
)

// reserveSize is the free space that raft.db holds for itself, in bytes. It is enough for some ten
// thousand log entries, so the cluster can go on changing its map on a full disk.
const reserveSize = 4 << 20

// reserve has the file system set space aside beyond the part of a file that is in use. The file's size
// stays, so its format does too. Copy-on-write file systems do not keep this promise.
type reserve struct {
	file *os.File
	end  int64 // the space up to here is set aside
}

// keep renews the reserve when a quarter of it is spent. It never takes a file system's last space, and
// a failure costs only the reserve.
func (r *reserve) keep(used int64) {
	if r.file == nil || r.end-used > reserveSize*3/4 {
		return
	}
	fd := int(r.file.Fd())
	end := used + reserveSize
	var fs unix.Statfs_t
	if err := unix.Fstatfs(fd, &fs); err != nil || fs.Bavail*uint64(fs.Bsize) < reserveSize*3/2 {
		return
	}
	if err := unix.Fallocate(fd, unix.FALLOC_FL_KEEP_SIZE, 0, end); err == nil {
		r.end = end
	}
}
