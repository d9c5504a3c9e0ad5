package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"time"
)

const (
	// testLimit is the time limit of one test by the guest's clock.
	testLimit = 2 * time.Minute
	// stallLimit ends a guest that finishes no test for so long by the host's clock. The longest
	// test needs five minutes of CPU time, and a busy host gives a guest only a part of a CPU.
	stallLimit = 45 * time.Minute
)

// machine is how QEMU emulates an architecture.
type machine struct {
	qemu, from string // the program and its package
	board, cpu string
	console    string
	goarch     string
	flavour    string // of Debian's kernel
}

// machineOf takes Debian's name of the architecture.
func machineOf(arch string) machine {
	switch arch {
	case "arm64":
		// Not "max": pointer authentication is very slow in emulation.
		return machine{"qemu-system-aarch64", "qemu-system-arm", "virt", "cortex-a72", "ttyAMA0", arch, arch}
	case "armhf":
		return machine{"qemu-system-arm", "qemu-system-arm", "virt,highmem=off", "cortex-a15", "ttyAMA0", "arm", "armmp"}
	}
	return machine{"qemu-system-x86_64", "qemu-system-x86", "q35", "qemu64", "ttyS0", arch, arch}
}

// kernelOptions leave out what is slow in emulation and does not concern networking. With fixed
// addresses, QEMU translates a program once and not at each start. The last word tells tests that
// they may change this kernel.
const kernelOptions = "quiet panic=-1 cryptomgr.notests mitigations=off init_on_alloc=0 audit=0 nokaslr norandmaps earshot_guest " +
	"nf_conntrack.hashsize=32768" // the table of a large machine: an agent in a lab cannot raise it

// initScript is the guest's first process, up to the tests. A test's output goes to the console only
// after its end, because the serial port would slow it down. console.go reads the marks.
const initScript = `#!/bin/dash
export PATH=/usr/sbin:/usr/bin:/busybox HOME=/tmp EARSHOT_BIN=/` + programDir + `/earshot
busybox mkdir -p /busybox /proc /sys /dev /run /tmp
busybox mount -t proc proc /proc
busybox --install -s /busybox
mount -t sysfs sys /sys
mount -t devtmpfs dev /dev
ln -s /proc/self/fd/0 /dev/stdin # for nft -f -
mount -t tmpfs tmp /tmp
ln -sf dash /usr/bin/sh
hostname guest
echo "` + markBooted + `Linux $(uname -r), $(nft --version | cut -d' ' -f1,2)"
rmmod nfnetlink # nft has loaded it

one() {
	"$@" >/tmp/output 2>&1 </dev/null
	status=$?
	echo "` + markOutput + `"
	cat /tmp/output
	echo
	echo "` + markKernel + `"
	dmesg -c
	echo "` + markStatus + `$status"
}
one true
`

// guest is one boot, with the files that it needs.
type guest struct {
	boot
	image    string // directory
	programs string // archive
	work     string // directory for temporary files
}

// script is the guest's /init. Each test has a process of its own, so that a panic or a timeout
// costs only that test.
func (g guest) script() string {
	var b strings.Builder
	b.WriteString(initScript)
	for _, t := range g.tests {
		fmt.Fprintf(&b, "one /%s/%s.test -test.v -test.parallel 1 -test.timeout %v -test.run '^%s$'\n",
			programDir, path.Base(t.pkg), testLimit, t.name)
	}
	// The kernel removes the last test's namespaces in the background, and may warn then.
	b.WriteString("one sleep 5\npoweroff -f\n")
	return b.String()
}

// run boots the guest, and reports each of its tests exactly once.
func (g guest) run(ctx context.Context, r *report) {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	stall := time.AfterFunc(stallLimit, func() { cancel(fmt.Errorf("no test ended for %v", stallLimit)) })
	defer stall.Stop()
	c := &console{boot: g.boot, report: r, last: time.Now(), progress: func() { stall.Reset(stallLimit) }}
	cpu, err := g.emulate(ctx, c)
	c.finish(cpu, errors.Join(context.Cause(ctx), err))
}

// emulate runs QEMU until the guest powers off, and returns the CPU time that it took.
func (g guest) emulate(ctx context.Context, console io.Writer) (time.Duration, error) {
	dir, err := os.MkdirTemp(g.work, "guest-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(dir) //nolint:errcheck // g.work is removed, too
	initramfs, err := g.initramfs(ctx, filepath.Join(dir, "root"))
	if err != nil {
		return 0, err
	}
	kernel, err := decompress(ctx, filepath.Join(g.image, kernelFile), dir)
	if err != nil {
		return 0, err
	}
	m := machineOf(g.arch)
	cmd := exec.CommandContext(ctx, m.qemu, "-machine", m.board, "-cpu", m.cpu, "-smp", "1", "-m", "1536",
		// One instruction is a nanosecond for the guest, and idle time is skipped.
		"-accel", "tcg,tb-size=512", "-icount", "shift=0,sleep=off",
		"-nodefaults", "-nic", "none", "-display", "none", "-no-reboot", "-serial", "stdio",
		"-kernel", kernel, "-initrd", initramfs,
		"-append", "console="+m.console+" "+kernelOptions+" "+g.options)
	cmd.Stdout, cmd.Stderr = console, console
	// No guest outlives this process. The signal comes when the starting thread ends, so it must stay.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	if err = cmd.Run(); err != nil {
		err = fmt.Errorf("%s: %w", m.qemu, err)
	}
	if cmd.ProcessState == nil {
		return 0, err
	}
	return cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime(), err
}

// initramfs joins the root file system, the programs and /init. The kernel unpacks one archive after
// the other.
func (g guest) initramfs(ctx context.Context, tree string) (string, error) {
	if err := errors.Join(os.Mkdir(tree, 0o755), os.WriteFile(filepath.Join(tree, "init"), []byte(g.script()), 0o755)); err != nil {
		return "", err
	}
	if err := archive(ctx, tree, tree+".cpio"); err != nil {
		return "", err
	}
	joined, err := os.Create(tree + ".initramfs")
	if err != nil {
		return "", err
	}
	cmd := exec.CommandContext(ctx, "cat", filepath.Join(g.image, rootFile), g.programs, tree+".cpio")
	cmd.Stdout, cmd.Stderr = joined, os.Stderr
	if err := errors.Join(cmd.Run(), joined.Close()); err != nil {
		return "", fmt.Errorf("join the initramfs: %w", err)
	}
	return joined.Name(), nil
}
