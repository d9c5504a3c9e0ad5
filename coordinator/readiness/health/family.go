package health

import (
	"bytes"
	"crypto/rand"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// processFamily is a program with all processes that it started, daemons too. They inherit a
// mark in their environment, by which they are found and killed after the check.
type processFamily struct {
	mark string
	// after is the ID of a process that is older than the program.
	after int
}

func newProcessFamily() processFamily {
	f := processFamily{mark: "EARSHOT_CHECK=" + rand.Text()}
	// "0.20 0.18 0.12 1/80 11206": the last is the newest process.
	if load, err := os.ReadFile("/proc/loadavg"); err == nil {
		load = bytes.TrimSpace(load)
		f.after, _ = strconv.Atoi(string(load[bytes.LastIndexByte(load, ' ')+1:]))
	}
	return f
}

// mostRounds bounds the search: a process may start others meanwhile.
const mostRounds = 20

// kill ends all processes with the mark. It may miss some if the kernel began to count
// process IDs anew meanwhile.
func (f processFamily) kill() {
	for range mostRounds {
		all, err := procfs.AllProcs()
		if err != nil {
			return
		}
		found := false
		for _, p := range all {
			if p.PID > f.after && f.has(p) {
				found = unix.Kill(p.PID, unix.SIGKILL) == nil || found
			}
		}
		if !found {
			return
		}
	}
}

func (f processFamily) has(p procfs.Proc) bool {
	environ, _ := p.Environ() // the process may have ended
	return slices.ContainsFunc(environ, func(variable string) bool { return strings.Contains(variable, f.mark) })
}
