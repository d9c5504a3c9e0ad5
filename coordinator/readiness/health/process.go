package health

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/prometheus/procfs"

	"earshot/internal/text/secret"
)

// errNoProcess is also for a zombie.
var errNoProcess = errors.New("does not run")

// noPIDFile is a missing pid file. A server removes it when it ends.
type noPIDFile struct{ error }

func (e noPIDFile) Unwrap() []error { return []error{e.error, errNoProcess} }

func (b *builder) process() probe {
	target := b.spec.Target
	key := string(kindProcess)
	switch {
	case target == "":
		b.refuse(key, "is empty; name a program or its pid file")
	case filepath.IsAbs(target):
		return pidFileProbe(target)
	case strings.Contains(target, "/"):
		b.advise("write a name such as nginx, or the absolute path of a pid file",
			key, "%q is not the name of a process", target)
	}
	return processProbe(target)
}

// pidFileProbe checks whether the process runs whose ID is in a file.
func pidFileProbe(path string) probe {
	return func(context.Context) error {
		f, err := os.Open(path)
		if errors.Is(err, fs.ErrNotExist) {
			return noPIDFile{err}
		}
		if err != nil {
			return err
		}
		defer f.Close()
		text, err := readBounded(f, maxContent, path)
		if err != nil {
			return err
		}
		first, _, _ := strings.Cut(strings.TrimSpace(string(text)), "\n")
		pid, err := strconv.Atoi(strings.TrimSpace(first))
		if err != nil || pid < 1 {
			return fmt.Errorf("%s has no process ID", path)
		}
		if _, err := processName(pid); err != nil {
			return fmt.Errorf("process %d of %s %w", pid, path, err)
		}
		return nil
	}
}

// processProbe checks whether a process runs that has this name, or whose program has it.
func processProbe(name string) probe {
	var last atomic.Pointer[procfs.Proc] // the process found before; usually it still runs
	return func(ctx context.Context) error {
		if p := last.Load(); p != nil && isCalled(*p, name) {
			return nil
		}
		all, err := procfs.AllProcs()
		if err != nil {
			return fmt.Errorf("list processes: %w", err)
		}
		for _, p := range all {
			if isCalled(p, name) {
				last.Store(&p)
				return nil
			}
			if ctx.Err() != nil {
				return plainNetError(ctx, ctx.Err())
			}
		}
		return fmt.Errorf("%s %w", secret.Program(name), errNoProcess)
	}
}

// maxComm is the length at which the kernel cuts names of processes.
const maxComm = 15

func isCalled(p procfs.Proc, name string) bool {
	comm, err := processName(p.PID)
	if err != nil {
		return false
	}
	if comm == name {
		return true
	}
	// comm may be cut, and of a script it is the interpreter.
	command, err := p.CmdLine()
	if err != nil {
		return false
	}
	var base string
	if len(command) > 0 { // a thread of the kernel has none
		base = filepath.Base(command[0])
	}
	// "nginx: master process" is nginx.
	base, _, _ = strings.Cut(base, ":")
	return base == name || len(name) > maxComm && comm == name[:maxComm]
}

// processName returns the name of a running process. It does not use procfs, whose 32-bit build cannot parse the
// counters of a 64-bit kernel once they exceed 32 bits.
func processName(pid int) (string, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return "", errNoProcess
	}
	// "12 (a name) S …": the name may contain brackets and blanks.
	begin, end := bytes.IndexByte(stat, '('), bytes.LastIndexByte(stat, ')')
	if begin < 0 || end < begin || end+2 >= len(stat) {
		return "", errNoProcess
	}
	if state := stat[end+2]; state == 'Z' || state == 'X' {
		return "", errNoProcess
	}
	return string(stat[begin+1 : end]), nil
}
