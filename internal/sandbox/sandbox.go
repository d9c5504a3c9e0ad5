// Package sandbox recognizes failures that come from the limits of the agent's systemd unit, and says
// how to lift them. It goes by the limits that this process really has, so it says nothing outside the
// unit, or of a limit that a drop-in has lifted.
package sandbox

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// limits restrict a process. The zero value has none.
type limits struct {
	mounts []mount
	// unprivileged: root cannot override permissions.
	unprivileged bool
	// noSetuid: sudo, su and the like cannot gain rights.
	noSetuid bool
}

// own returns the limits of this process.
func own() limits {
	if os.Getenv("INVOCATION_ID") == "" {
		return limits{}
	}
	// Shells of a desktop or a CI runner inherit the variable, too, but have no such flag.
	if set, _ := unix.PrctlRetInt(unix.PR_GET_NO_NEW_PRIVS, 0, 0, 0, 0); set != 1 {
		return limits{}
	}
	overrides, _ := unix.PrctlRetInt(unix.PR_CAPBSET_READ, unix.CAP_DAC_OVERRIDE, 0, 0, 0)
	table, _ := procfs.GetMounts() // without it, fewer failures are explained
	return limits{mounts: mountsOf(table), unprivileged: overrides == 0, noSetuid: true}
}

// Hint returns the way out if the sandbox has caused this error about a file, else "".
func Hint(err error) string {
	if pathOf(err) == "" {
		return ""
	}
	return own().file(err)
}

// ProgramHint is the same for a program that has failed, timed out or could not start. said has its
// output and the error.
func ProgramHint(args []string, said string) string { return own().program(args, said) }

// pathOf returns the file or socket that an error is about, or "".
func pathOf(err error) string {
	var file *fs.PathError
	var socket *net.OpError
	switch {
	case errors.As(err, &file):
		return file.Path
	case errors.As(err, &socket) && socket.Net == "unix" && socket.Addr != nil:
		return socket.Addr.String()
	}
	return ""
}

const (
	intro = "the sandbox of the systemd unit "
	edit  = "`systemctl edit earshot`, under [Service]"
)

func (l limits) file(err error) string {
	path := pathOf(err)
	readOnly, denied := errors.Is(err, syscall.EROFS), errors.Is(err, syscall.EACCES)
	if !readOnly && !denied && !errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	m := mountOf(l.mounts, path)
	switch {
	case m.hiddenBy != "":
		return intro + "hides " + m.point + ": use a path in /etc, /run or /var/lib/earshot, or set " + m.hiddenBy + "=no with " + edit
	case readOnly && m.protected:
		var file *fs.PathError
		if !errors.As(err, &file) || file.Op != "mkdir" {
			path = filepath.Dir(path)
		}
		return intro + "makes " + path + " read-only: create that directory, and add ReadWritePaths=" + quoted(path) + " with " + edit
	case denied && l.unprivileged:
		return intro + "takes away root's access to other users' files: give root access to the file and its directories, " +
			"or add CapabilityBoundingSet=CAP_DAC_OVERRIDE with " + edit
	}
	return ""
}

// quoted is a path as a unit file needs it.
func quoted(path string) string {
	path = strings.ReplaceAll(path, "%", "%%")
	if !strings.ContainsAny(path, " \t\"'\\") {
		return path
	}
	return `"` + strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace(path) + `"`
}

// absolutePath finds paths in a command or its output, but not in a URL.
var absolutePath = regexp.MustCompile(`(?:^|[^\w/.-])(/[\w.-][\w./-]*)`)

func (l limits) program(args []string, said string) string {
	if len(args) == 0 || filepath.Base(args[0]) == "systemd-run" {
		return ""
	}
	if info, err := os.Stat(args[0]); err == nil && info.Mode()&0o111 == 0 { // nobody could run it
		return ""
	}
	limit := l.limitIn(strings.Join(args, " "), said)
	if limit == "" {
		return ""
	}
	return intro + limit + ": to run the program outside it, put `systemd-run --wait --quiet --collect` before it"
}

// limitIn returns the limit that a failed program has met, or "".
func (l limits) limitIn(command, said string) string {
	lower := strings.ToLower(said)
	says := func(words ...string) bool {
		return slices.ContainsFunc(words, func(w string) bool { return strings.Contains(lower, w) })
	}
	denied := says("permission denied", "operation not permitted")
	hidden := ""
	// A program that says nothing, as test(1) does, leaves only its arguments to go by.
	if denied || strings.TrimSpace(said) == "" || says("no such file", "not found", "nonexistent", "read-only") {
		hidden = l.hiddenIn(said + " " + command)
	}
	switch {
	case says("read-only file system") && mountOf(l.mounts, "/").protected:
		return "makes most directories read-only"
	case hidden != "":
		return "hides " + hidden
	case l.noSetuid && says("no new privileges"), l.unprivileged && denied:
		return "takes away most of root's rights, such as to other users' files and processes"
	}
	return ""
}

// hiddenIn returns the hidden directory that has a path of the text, unless that path exists here.
func (l limits) hiddenIn(text string) string {
	for _, found := range absolutePath.FindAllStringSubmatch(text, -1) {
		if m := mountOf(l.mounts, found[1]); m.hiddenBy != "" {
			if _, err := os.Lstat(found[1]); err != nil {
				return m.point
			}
		}
	}
	return ""
}
