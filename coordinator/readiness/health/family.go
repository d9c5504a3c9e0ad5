package health

import (
	"bytes"
	"crypto/rand"
	"fmt"
	"os"
	"strconv"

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
	if load, err := readStart("/proc/loadavg"); err == nil {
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
		entries, err := os.ReadDir("/proc")
		if err != nil {
			return
		}
		found := false
		for _, e := range entries {
			pid, err := strconv.Atoi(e.Name())
			if err == nil && pid > f.after && f.has(pid) {
				found = unix.Kill(pid, unix.SIGKILL) == nil || found
			}
		}
		if !found {
			return
		}
	}
}

func (f processFamily) has(pid int) bool {
	environ, err := os.ReadFile(fmt.Sprintf("/proc/%d/environ", pid))
	return err == nil && bytes.Contains(environ, []byte(f.mark))
}
