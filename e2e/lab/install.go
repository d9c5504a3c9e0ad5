package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"earshot/internal/devtools/testenv"
)

// installLimit is the time limit for all packages, on a busy machine.
const installLimit = 5 * time.Minute

// FindProgram looks for an installed program in PATH and in the directories for administrators.
func FindProgram(name string) (string, error) { return testenv.Find(name) }

var errNotRoot = errors.New("this user is not root")

// Need installs the packages of missing programs, for the calling goroutine and the processes that it
// starts. The machine itself stays as it is. packages has the package of each program. Call it in
// Program.Before, because it needs the user's own network.
func Need(log io.Writer, packages map[string]string) error {
	var missing []string
	for program, from := range packages {
		if _, err := FindProgram(program); err != nil {
			missing = append(missing, from)
		}
	}
	if len(missing) == 0 {
		return nil
	}
	missing = slices.Compact(slices.Sorted(slices.Values(missing)))
	fmt.Fprintf(log, "installing %s for this run\n", strings.Join(missing, ", "))
	if err := aptInstall(missing); err != nil {
		return fmt.Errorf("install %s: %w", strings.Join(missing, ", "), err)
	}
	return nil
}

// aptInstall installs packages. If that fails, it updates the package lists and tries again.
func aptInstall(names []string) error {
	if os.Geteuid() != 0 {
		return errNotRoot
	}
	if err := ownFolders(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), installLimit)
	defer cancel()
	install := append([]string{"install", "-y", "-q", "--no-install-recommends"}, names...)
	download := func() error {
		return runApt(exec.CommandContext(ctx, "apt-get", append(install, "--download-only")...))
	}
	if download() != nil {
		if err := runApt(exec.CommandContext(ctx, "apt-get", "update", "-q")); err != nil {
			return err
		}
		if err := download(); err != nil {
			return err
		}
	}
	return runApt(isolated(ctx, "apt-get", install...))
}

// isolated is a command that reaches nothing that runs on the host: no systemd or D-Bus, process, network, kernel
// setting or module. The scripts of packages would use them all.
func isolated(ctx context.Context, name string, args ...string) *exec.Cmd {
	const script = `set -e
mount --make-rprivate /
mount -t proc -o ro proc /proc
# Postfix needs an interface that is up, and ip may not be installed yet.
if mount -t sysfs sysfs /mnt; then echo 9 >/mnt/class/net/lo/flags || true; umount /mnt; fi
for dir in /run /sys /boot /lib/modules /tmp; do [ ! -d $dir ] || mount -t tmpfs -o mode=$(stat -Lc %a $dir) tmpfs $dir; done
mkdir /run/lock
cd /
TMPDIR=/tmp "$@"`
	cmd := exec.CommandContext(ctx, "sh", append([]string{"-c", script, "sh", name}, args...)...)
	cmd.SysProcAttr = &unix.SysProcAttr{
		Cloneflags: unix.CLONE_NEWNS | unix.CLONE_NEWPID | unix.CLONE_NEWNET | unix.CLONE_NEWUTS,
		Pdeathsig:  unix.SIGKILL, // as process 1 it ignores ^C
	}
	return cmd
}

func runApt(cmd *exec.Cmd) error {
	cmd.Env = append(os.Environ(), "DEBIAN_FRONTEND=noninteractive")
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("apt-get: %w: %s", err, LastLine(out))
	}
	return nil
}

// LastLine returns the end of a program's output.
func LastLine(out []byte) string {
	const enough = 200
	return string(out[max(0, len(out)-enough):])
}

// ownFolders is copyFolders for the first caller, and does nothing later.
var ownFolders = sync.OnceValue(copyFolders)

// copyFolders gives the calling goroutine, and the processes that it starts, copies of the folders into
// which packages install. The copies are in memory, and gone with the last of these processes.
func copyFolders() error {
	runtime.LockOSThread() // for good: the copies are this thread's
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("unshare: %w", err)
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("make mounts slaves: %w", err)
	}
	changes, err := os.MkdirTemp("", "earshot-packages")
	if err != nil {
		return err
	}
	defer os.Remove(changes)
	if err := unix.Mount("tmpfs", changes, "tmpfs", 0, "mode=0755"); err != nil {
		return fmt.Errorf("mount tmpfs: %w", err)
	}
	defer func() { _ = unix.Unmount(changes, unix.MNT_DETACH) }() // the copies keep what they need
	// What a container mounts there for the network, and what no package changes.
	kept, err := holdMounts("/etc/hosts", "/etc/resolv.conf", "/usr/local", "/var/tmp")
	if err != nil {
		return err
	}
	for _, folder := range []string{"/bin", "/etc", "/lib", "/sbin", "/usr", "/var"} {
		if info, err := os.Lstat(folder); err != nil || !info.IsDir() {
			continue // a link into /usr
		}
		if err := mountCopy(folder, changes+folder); err != nil {
			return err
		}
	}
	if err := kept.release(); err != nil {
		return err
	}
	// So a package starts no server on this machine.
	return os.WriteFile("/usr/sbin/policy-rc.d", []byte("#!/bin/sh\nexit 101\n"), 0o755)
}

// mountCopy covers a folder with a copy of itself, whose changes go to another folder.
func mountCopy(folder, changes string) error {
	upper, work := changes+"/upper", changes+"/work"
	if err := errors.Join(os.MkdirAll(upper, 0o755), os.MkdirAll(work, 0o755)); err != nil {
		return err
	}
	layers := fmt.Sprintf("lowerdir=%s,upperdir=%s,workdir=%s", folder, upper, work)
	if err := unix.Mount("overlay", folder, "overlay", 0, layers); err != nil {
		return fmt.Errorf("mount a copy of %s: %w", folder, err)
	}
	return nil
}

// heldMounts are files and folders that stay reachable when others are mounted over them.
type heldMounts map[string]int

func holdMounts(paths ...string) (heldMounts, error) {
	held := heldMounts{}
	for _, path := range paths {
		tree, err := unix.OpenTree(unix.AT_FDCWD, path, unix.OPEN_TREE_CLONE|unix.OPEN_TREE_CLOEXEC|unix.AT_RECURSIVE)
		if errors.Is(err, unix.ENOENT) {
			continue
		}
		if err != nil {
			return nil, fmt.Errorf("hold %s: %w", path, err)
		}
		held[path] = tree
	}
	return held, nil
}

// release mounts them at their places again.
func (h heldMounts) release() error {
	for path, tree := range h {
		if err := unix.MoveMount(tree, "", unix.AT_FDCWD, path, unix.MOVE_MOUNT_F_EMPTY_PATH); err != nil {
			return fmt.Errorf("mount %s again: %w", path, err)
		}
		if err := unix.Close(tree); err != nil {
			return err
		}
	}
	return nil
}
