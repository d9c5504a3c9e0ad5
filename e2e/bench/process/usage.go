// Package process measures what a running process uses.
package process

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Usage is what a process has used until a time.
type Usage struct {
	At       time.Time
	CPU      time.Duration // user and system, of all threads
	Threads  int
	RSS, PSS uint64 // bytes
	// Private is the memory that is no file's, in bytes.
	Private uint64
	// Switches is how often a thread got the processor, and Written the bytes that the process
	// caused to be written to a disk.
	Switches, Written uint64
}

// UsageOf reads the usage of a process from /proc.
func UsageOf(pid int) (Usage, error) {
	dir := fmt.Sprintf("/proc/%d/", pid)
	u := Usage{At: time.Now()}
	stat, err := os.ReadFile(dir + "stat")
	if err != nil {
		return u, err
	}
	if u.CPU, u.Threads, err = parseStat(string(stat)); err != nil {
		return u, fmt.Errorf("%sstat: %w", dir, err)
	}
	rollup, err := os.ReadFile(dir + "smaps_rollup")
	if err != nil {
		return u, err
	}
	if u.RSS, u.PSS, err = parseRollup(string(rollup)); err != nil {
		return u, fmt.Errorf("%ssmaps_rollup: %w", dir, err)
	}
	private, err := sumOf(dir+"smaps_rollup", "Pss_Anon:")
	if err != nil {
		return u, err
	}
	u.Private = private << 10
	if u.Written, err = sumOf(dir+"io", "write_bytes:"); err != nil {
		return u, err
	}
	threads, err := filepath.Glob(dir + "task/*/status")
	for _, status := range threads {
		n, err := sumOf(status, "voluntary_ctxt_switches:", "nonvoluntary_ctxt_switches:")
		if err != nil && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, unix.ESRCH) { // the thread has ended
			return u, err
		}
		u.Switches += n
	}
	return u, err
}

// sumOf adds the numbers behind these names in a file of /proc.
func sumOf(file string, names ...string) (sum uint64, err error) {
	text, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	for line := range strings.Lines(string(text)) {
		f := strings.Fields(line)
		if len(f) < 2 || !slices.Contains(names, f[0]) {
			continue
		}
		n, err := strconv.ParseUint(f[1], 10, 64)
		if err != nil {
			return 0, fmt.Errorf("%s: %w", file, err)
		}
		sum += n
	}
	return sum, nil
}

// tick is the unit of times in /proc, USER_HZ. It is the same wherever Go runs.
const tick = 10 * time.Millisecond

// parseStat reads utime, stime and num_threads, fields 14, 15 and 20. The program's name in
// brackets can contain anything.
func parseStat(text string) (cpu time.Duration, threads int, err error) {
	const first = 3 // number of the first field after the name
	f := strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
	if len(f) <= 20-first {
		return 0, 0, errors.New("too few fields")
	}
	user, err1 := strconv.ParseInt(f[14-first], 10, 64)
	system, err2 := strconv.ParseInt(f[15-first], 10, 64)
	threads, err3 := strconv.Atoi(f[20-first])
	return time.Duration(user+system) * tick, threads, errors.Join(err1, err2, err3)
}

// parseRollup reads the lines "Rss: 123 kB" and "Pss: 123 kB".
func parseRollup(text string) (rss, pss uint64, err error) {
	found := map[string]uint64{}
	for line := range strings.Lines(text) {
		f := strings.Fields(line)
		if len(f) == 3 && (f[0] == "Rss:" || f[0] == "Pss:") {
			n, err := strconv.ParseUint(f[1], 10, 54)
			if err != nil {
				return 0, 0, err
			}
			found[f[0]] = n << 10
		}
	}
	if len(found) != 2 {
		return math.MaxUint64, math.MaxUint64, errors.New("no Rss and Pss")
	}
	return found["Rss:"], found["Pss:"], nil
}

// ChildrenCPU is the processor time of this process's children that have ended.
func ChildrenCPU() time.Duration {
	var r unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_CHILDREN, &r) // fails only for wrong arguments
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}
