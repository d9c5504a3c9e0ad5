// Command picktests names the tests that a short run skips or shortens, as arguments for go test:
//
//	go test $(go run ./internal/devtools/picktests PACKAGE...)
//
// It prints the packages that have such tests, and then a -run flag. So make stories runs what CI has left, and no
// list is kept by hand.
package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
)

func main() {
	if len(os.Args) < 2 {
		fmt.Fprintln(os.Stderr, "usage: picktests PACKAGE...")
		os.Exit(2)
	}
	words, err := arguments(os.Args[1:])
	if err != nil {
		fmt.Fprintln(os.Stderr, "picktests:", err)
		os.Exit(1)
	}
	fmt.Println(strings.Join(words, " "))
}

// A listed package is what go list says of it.
type listed struct {
	ImportPath, Dir                    string
	GoFiles, TestGoFiles, XTestGoFiles []string
}

// arguments makes go test run the long tests of some packages.
func arguments(patterns []string) ([]string, error) {
	list := exec.Command("go", append([]string{"list", "-json=ImportPath,Dir,GoFiles,TestGoFiles,XTestGoFiles"}, patterns...)...)
	list.Stderr = os.Stderr
	out, err := list.Output()
	if err != nil {
		return nil, fmt.Errorf("go list: %w", err)
	}
	var packages, tests []string
	for all := json.NewDecoder(bytes.NewReader(out)); all.More(); {
		var p listed
		if err := all.Decode(&p); err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		long, err := longTests(p.Dir, slices.Concat(p.GoFiles, p.TestGoFiles, p.XTestGoFiles))
		if err != nil {
			return nil, err
		}
		if len(long) > 0 {
			packages = append(packages, p.ImportPath)
			tests = append(tests, long...)
		}
	}
	if len(tests) == 0 {
		return nil, errors.New("these packages have no long test")
	}
	return append(packages, "-run=^("+strings.Join(tests, "|")+")$"), nil
}
