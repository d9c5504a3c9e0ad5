// Package testenv lets a test say what it needs from the machine. If that is missing, the test is
// skipped with the reason. In CI it fails, so that a green run has really run it.
//
// Decide from the machine, never from the result of the code under test: a bug must not cause a skip.
package testenv

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
)

// T is the part of testing.TB that this package uses.
type T interface {
	Helper()
	Fatalf(format string, args ...any)
	Skipf(format string, args ...any)
}

// InCI reports whether the variable CI is true, as CI services set it.
func InCI() bool {
	ci, _ := strconv.ParseBool(os.Getenv("CI"))
	return ci
}

// Missing ends a test that cannot run without something that can be installed or fetched.
func Missing(t T, format string, args ...any) {
	t.Helper()
	if InCI() {
		t.Fatalf(format+" (with CI=true this is a failure)", args...)
		return
	}
	t.Skipf(format, args...)
}

// Tool returns the path of a program or file from the table in tools.go. If it is not installed, the
// test ends as in Missing.
func Tool(t T, name string) string {
	t.Helper()
	tool, listed := tools()[name]
	if !listed {
		t.Fatalf("no make target installs %s: add it to internal/devtools/testenv/tools.go", name)
		return ""
	}
	path, err := Find(name)
	if err != nil {
		Missing(t, "%s is not installed: apt-get install %s", name, tool.debianPackage)
	}
	return path
}

// Find looks for a program in PATH and in the sbin directories. An absolute name may be any file.
func Find(name string) (string, error) {
	if filepath.IsAbs(name) {
		_, err := os.Stat(name)
		return name, err
	}
	path, err := exec.LookPath(name)
	if err == nil {
		return path, nil
	}
	for _, dir := range []string{"/usr/sbin", "/usr/local/sbin", "/sbin"} {
		if path, err := exec.LookPath(filepath.Join(dir, name)); err == nil {
			return path, nil
		}
	}
	return "", err
}

// SkipPrefix starts the line by which a package says that it runs none of its tests.
const SkipPrefix = "SKIP all tests of this package: "

// SkipPackage is Missing for TestMain. It prints the reason, and returns the exit status.
func SkipPackage(reason string) int {
	if InCI() {
		fmt.Printf("cannot run the tests of this package: %s (with CI=true this is a failure)\n", reason)
		return 1
	}
	fmt.Println(SkipPrefix + reason)
	return 0
}
