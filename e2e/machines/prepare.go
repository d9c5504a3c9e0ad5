package machines

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

const (
	envDeb   = "EARSHOT_DEB"    // the package to test; default: one of the working tree
	envBin   = "EARSHOT_BIN"    // a program that replaces the package's, which saves building one
	envSuite = "EARSHOT_DEBIAN" // the release of all machines, whatever their tests ask for

	// What the process outside the namespaces tells the one inside.
	envGroup    = "MACHINES_CGROUP"
	envCPUGroup = "MACHINES_CPU_CGROUP"
	envReleased = "MACHINES_RELEASED_DEB"

	// groups is where the run's control group is mounted inside the namespaces.
	groups = "/run/groups"
	// cpuShares is the weight of the run's CPU group: that of 32 sessions. By default all machines together would
	// count as one, and any other work on the host would cost them their leases.
	cpuShares = "32768"
)

// Main is TestMain. It builds the roots and the package, and runs the tests in namespaces.
func Main(m *testing.M) int {
	sweep := func() {}
	defer func() { sweep() }()
	return lab.Program{
		Roles: load.Roles(),
		Before: func() error {
			flag.Parse()
			group, err := ownGroup()
			if err != nil {
				return err
			}
			work, err := os.MkdirTemp("", "earshot-machines")
			if err != nil {
				return err
			}
			group = filepath.Join(group, filepath.Base(work))
			cpu := cpuGroup(filepath.Base(work))
			if sweep, err = startSweeper(work, group, cpu); err != nil {
				return err
			}
			if cpu != "" && os.Mkdir(cpu, 0o755) == nil { // a container may not; its tests run all the same
				err = os.WriteFile(filepath.Join(cpu, "cpu.shares"), []byte(cpuShares), 0)
				err = errors.Join(err, os.Setenv(envCPUGroup, cpu))
			}
			return errors.Join(err, os.Mkdir(group, 0o755), os.Setenv(envGroup, group), prepare(work))
		},
		Run: func() int {
			if err := mountGroups(); err != nil {
				fmt.Fprintln(os.Stderr, "mount the control group:", err)
				return 1
			}
			return m.Run()
		},
	}.Main()
}

// ownGroup returns the directory of this process's control group. It uses the host's mount, because a new one
// would change the options of all.
func ownGroup() (string, error) {
	member, err := os.ReadFile("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	_, path, _ := strings.Cut("\n"+string(member), "\n0::")
	for _, mount := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		var fs unix.Statfs_t
		if unix.Statfs(mount, &fs) == nil && fs.Type == unix.CGROUP2_SUPER_MAGIC {
			return filepath.Join(mount, strings.TrimSpace(path)), nil
		}
	}
	return "", errors.New("systemd needs cgroup2, and /sys/fs/cgroup has none")
}

// cpuGroup names a new group of cgroup v1's CPU controller, if this process is in its root group. There the kernel
// may divide CPU time among sessions, and a unit's Nice=-20 counts for nothing until the agent runs. On a real machine,
// CPUWeight sees to that. Within one other group, nice values count among all processes.
func cpuGroup(name string) string {
	const root = "/sys/fs/cgroup/cpu"
	var fs unix.Statfs_t
	member, _ := os.ReadFile("/proc/self/cgroup") // ownGroup has read it
	if unix.Statfs(root, &fs) != nil || fs.Type != unix.CGROUP_SUPER_MAGIC || !inRootCPUGroup.Match(member) {
		return ""
	}
	return filepath.Join(root, name)
}

var inRootCPUGroup = regexp.MustCompile(`(?m):cpu(,cpuacct)?:/$`)

// startSweeper starts a process that removes what namespaces do not take with them: a directory and control groups. It
// does so when this process calls sweep, or is killed.
func startSweeper(work string, groups ...string) (sweep func(), err error) {
	const script = `read -r _
for group; do
	for try in $(seq 600); do
		[ -d "$group" ] || break
		find "$group" -depth -type d -exec rmdir {} + || sleep 0.1
	done
done
rm -rf --one-file-system "$0"`
	cmd := exec.Command("sh", append([]string{"-c", script, work}, groups...)...)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	alive, err := cmd.StdinPipe()
	if err != nil {
		return func() {}, err
	}
	if err := cmd.Start(); err != nil {
		return func() {}, err
	}
	return func() {
		alive.Close()
		_ = cmd.Wait() // nobody could do better
	}, nil
}

// mountGroups shows the run's control group to the machines, and enters its CPU group. The lab's own /sys hides them.
func mountGroups() error {
	if _, err := os.Stat(os.Getenv(envGroup)); err != nil {
		if err := unix.Unmount("/sys", unix.MNT_DETACH); err != nil {
			return err
		}
	}
	if cpu := os.Getenv(envCPUGroup); cpu != "" {
		if err := os.WriteFile(filepath.Join(cpu, "cgroup.procs"), []byte("0"), 0); err != nil {
			return err
		}
	}
	return errors.Join(os.Mkdir(groups, 0o755), unix.Mount(os.Getenv(envGroup), groups, "", unix.MS_BIND, ""))
}

// prepare builds what is missing. It needs the user's own network.
func prepare(work string) error {
	suites := []Suite{Debian12, Debian13}
	if only := Suite(os.Getenv(envSuite)); only == Debian12 || only == Debian13 {
		suites = []Suite{only}
	} else if only != "" {
		return fmt.Errorf("%s is %q: use %s or %s", envSuite, only, Debian12, Debian13)
	}
	var builds errgroup.Group
	builds.Go(func() error { return buildPackages(work) })
	builds.Go(buildReleasedDeb)
	// Only this goroutine sees what lab.Need installs.
	return errors.Join(buildRoots(suites), builds.Wait())
}

// enclosed returns the command for a shell script whose mounts and processes end with this process.
func enclosed(script string, args ...string) *exec.Cmd {
	cmd := exec.Command("unshare", append([]string{"--mount", "--uts", "--pid", "--kill-child", "--mount-proc", "sh", "-c", script, "sh"}, args...)...)
	cmd.Env = append(os.Environ(), "PATH="+os.Getenv("PATH")+":/usr/sbin:/sbin")
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: unix.SIGKILL}
	return cmd
}
