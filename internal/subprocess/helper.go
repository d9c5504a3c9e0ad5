package subprocess

import (
	"bytes"
	"fmt"
	"io"
	"os"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

const (
	// self is the running program, even if its file was replaced.
	self = "/proc/self/exe"
	// helperName is the program name of a helper.
	helperName = "earshot-child"
	// reasonFile is the descriptor to which a helper writes why it failed.
	reasonFile = 3
	// oomScore says how early the kernel ends this process when memory runs out.
	oomScore = "/proc/self/oom_score_adj"
)

// IsHelper reports whether a Runner started this process.
func IsHelper(args []string) bool { return len(args) > 2 && args[0] == helperName }

// ExecHelper turns this process into the program that it was started for. It returns only
// if that fails, with the exit status.
func ExecHelper(args []string) int {
	unix.CloseOnExec(reasonFile)
	_, _ = io.WriteString(os.NewFile(reasonFile, "reason"), become(args).Error())
	return 126 // as a shell has it
}

func become(args []string) error {
	// Priority and death signal belong to the thread that becomes the program. The agent
	// gave the signal to the first thread only.
	runtime.LockOSThread()
	ordinary := &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_NORMAL}
	if err := unix.SchedSetAttr(0, ordinary, 0); err != nil {
		return fmt.Errorf("give up the agent's priority: %w", err)
	}
	if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(unix.SIGKILL), 0, 0, 0); err != nil {
		return fmt.Errorf("end with the agent: %w", err)
	}
	loseProtection(oomScore)
	return syscall.Exec(args[1], args[2:], os.Environ())
}

// loseProtection lets the kernel end the program like any other when memory runs out. The
// agent's unit protects the agent, and children inherit that. Without /proc the program runs
// all the same.
func loseProtection(file string) {
	text, err := os.ReadFile(file)
	if err == nil && bytes.HasPrefix(text, []byte("-")) {
		_ = os.WriteFile(file, []byte("0"), 0)
	}
}
