package process

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// FamilyCPU is the CPU time of a process and of all its descendants, running or ended.
func FamilyCPU(pid int) (time.Duration, error) {
	family, err := readFamily(pid)
	if err != nil {
		return 0, err
	}
	// Ticks are too coarse for an idle process. This is the clock of clock_getcpuclockid(3).
	var own unix.Timespec
	err = unix.ClockGettime(int32(^pid<<3|2), &own)
	if err != nil {
		return 0, fmt.Errorf("CPU clock of process %d: %w", pid, err)
	}
	sum := time.Duration(own.Nano()) + family.ended
	all, err := filepath.Glob("/proc/[0-9]*")
	for _, dir := range all { // not every kernel lists the children of a process
		other, _ := strconv.Atoi(filepath.Base(dir))
		its, _ := readFamily(other) // it may have ended
		if its.parent == pid {
			child, _ := FamilyCPU(other)
			sum += child
		}
	}
	return sum, err
}

type family struct {
	parent int
	ended  time.Duration // CPU time of the children for which the process has waited
}

// readFamily reads ppid, cutime and cstime, fields 4, 16 and 17 of stat.
func readFamily(pid int) (family, error) {
	stat, err := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	if err != nil {
		return family{}, err
	}
	const first = 3 // number of the first field after the name
	text := string(stat)
	f := strings.Fields(text[strings.LastIndexByte(text, ')')+1:])
	if len(f) <= 17-first {
		return family{}, errors.New("too few fields")
	}
	parent, err1 := strconv.Atoi(f[4-first])
	user, err2 := strconv.ParseInt(f[16-first], 10, 64)
	system, err3 := strconv.ParseInt(f[17-first], 10, 64)
	return family{parent, time.Duration(user+system) * tick}, errors.Join(err1, err2, err3)
}
