// Package faultydisk gives a directory a small file system that can be slow, hang and fill up.
//
// It is a tmpfs behind FUSE, served by this process. So the agent's system calls wait in the real kernel, and a
// full disk refuses writes as any other. If this process dies, all calls fail and nothing stays blocked.
package faultydisk

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/hanwen/go-fuse/v2/fs"
	"github.com/hanwen/go-fuse/v2/fuse"
	"golang.org/x/sys/unix"
)

// Device must exist and be writable.
const Device = "/dev/fuse"

// size is that of the file system, in bytes.
const size = 32 << 20

// Disk is a mounted file system.
type Disk struct {
	dir, backing string

	mu      sync.Mutex
	sync    time.Duration
	hangs   bool
	resumed *sync.Cond
}

// Mount mounts a new, empty file system at a directory, which it creates. Close must follow.
func Mount(dir string) (*Disk, error) {
	// Only there do the lab's namespaces see a later mount. Anywhere else a fault would hit no agent.
	if !strings.HasPrefix(dir, "/run/") {
		return nil, fmt.Errorf("disk faults need a directory below /run, not %s: leave out -dir", dir)
	}
	d := &Disk{dir: dir, backing: dir + ".disk"}
	d.resumed = sync.NewCond(&d.mu)
	if err := errors.Join(os.MkdirAll(dir, 0o700), os.MkdirAll(d.backing, 0o700)); err != nil {
		return nil, err
	}
	if err := unix.Mount("earshot", d.backing, "tmpfs", 0, fmt.Sprintf("size=%d,mode=700", size)); err != nil {
		return nil, fmt.Errorf("mount a tmpfs at %s: %w", d.backing, err)
	}
	if err := d.serve(); err != nil {
		return nil, errors.Join(fmt.Errorf("mount FUSE at %s: %w", dir, err), unix.Unmount(d.backing, unix.MNT_DETACH))
	}
	return d, nil
}

func (d *Disk) serve() error {
	root, err := fs.NewLoopbackRoot(d.backing)
	if err != nil {
		return err
	}
	options := &fs.Options{MountOptions: fuse.MountOptions{
		DirectMountStrict: true, DisableXAttrs: true,
		DisabledCapabilities: fuse.CAP_PASSTHROUGH, // writes would bypass this process
	}}
	server, err := fuse.NewServer(delayed{fs.NewNodeFS(root, options), d}, d.dir, &options.MountOptions)
	if err != nil {
		return err
	}
	go server.Serve()
	return server.WaitMount()
}

// Close repairs the disk and unmounts it. Processes that still have files open keep them.
func (d *Disk) Close() error {
	return errors.Join(d.Repair(), unix.Unmount(d.dir, unix.MNT_DETACH), unix.Unmount(d.backing, unix.MNT_DETACH))
}

// Slow has each sync take so long.
func (d *Disk) Slow(sync time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.sync = sync
}

// Hang has all writes and syncs wait until Repair. A process that waits cannot even be killed.
func (d *Disk) Hang() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.hangs = true
}

func (d *Disk) filler() string { return filepath.Join(d.backing, "fill") }

// Fill takes all free space.
func (d *Disk) Fill() error {
	if err := os.WriteFile(d.filler(), make([]byte, size), 0o600); !errors.Is(err, unix.ENOSPC) {
		return errors.Join(errors.New("the disk is not full"), err)
	}
	return nil
}

// Repair ends all faults.
func (d *Disk) Repair() error {
	d.mu.Lock()
	d.sync, d.hangs = 0, false
	d.resumed.Broadcast()
	d.mu.Unlock()
	return os.RemoveAll(d.filler())
}

// await waits while the disk hangs, and returns how long a sync takes.
func (d *Disk) await() time.Duration {
	d.mu.Lock()
	defer d.mu.Unlock()
	for d.hangs {
		d.resumed.Wait()
	}
	return d.sync
}

// delayed holds writes and syncs back. As on a real disk, no signal interrupts them.
type delayed struct {
	fuse.RawFileSystem
	disk *Disk
}

func (f delayed) Write(cancel <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	f.disk.await()
	return f.RawFileSystem.Write(cancel, in, data)
}

func (f delayed) Fsync(cancel <-chan struct{}, in *fuse.FsyncIn) fuse.Status {
	<-time.After(f.disk.await())
	return f.RawFileSystem.Fsync(cancel, in)
}
