package agent

import (
	"fmt"
	"log/slog"

	"golang.org/x/sys/unix"
)

// keepMemory keeps the process in RAM. On a machine that is short of memory, reading a page
// from disk can take longer than a lease.
func keepMemory(log *slog.Logger) {
	if err := lockMemory(); err != nil {
		log.Warn("cannot lock the agent's memory: a shortage of memory may cause a needless failover",
			"error", err, "hint", "set LimitMEMLOCK=infinity in the systemd unit, or give the container the capability ipc_lock")
	}
}

// lockMemory locks the memory that the process has and will get. A limit would end the
// process when it is reached. So this works only without a limit, or with CAP_IPC_LOCK,
// which is above limits: a limit of zero shows whether the process has it.
func lockMemory() error {
	var was unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_MEMLOCK, &was); err != nil {
		return fmt.Errorf("read limit of locked memory: %w", err)
	}
	if was.Max != unix.RLIM_INFINITY {
		if err := unix.Setrlimit(unix.RLIMIT_MEMLOCK, &unix.Rlimit{Max: was.Max}); err != nil {
			return fmt.Errorf("set limit of locked memory: %w", err)
		}
		defer func() { _ = unix.Setrlimit(unix.RLIMIT_MEMLOCK, &was) }()
	} else if err := unix.Setrlimit(unix.RLIMIT_MEMLOCK, &unix.Rlimit{Cur: was.Max, Max: was.Max}); err != nil {
		return fmt.Errorf("raise limit of locked memory: %w", err)
	}
	// On fault, because Go reserves far more memory than it uses.
	if err := unix.Mlockall(unix.MCL_CURRENT | unix.MCL_FUTURE | unix.MCL_ONFAULT); err != nil {
		return fmt.Errorf("lock memory: %w", err)
	}
	return nil
}
