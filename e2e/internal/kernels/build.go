package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
)

// programDir has earshot and the test programs in a guest.
const programDir = "tests"

// build compiles earshot and the tests that the boots of one architecture run, and returns an
// archive of them. They are static, because a guest has another C library than the host.
func build(ctx context.Context, arch string, boots []boot, work string) (string, error) {
	var packages []string
	for _, b := range boots {
		for _, t := range b.tests {
			if p := "earshot/" + t.pkg; b.arch == arch && !slices.Contains(packages, p) {
				packages = append(packages, p)
			}
		}
	}
	tree := filepath.Join(work, arch)
	dir := filepath.Join(tree, programDir) + "/"
	for _, args := range [][]string{
		{"build", "-buildvcs=false", "-ldflags=-s -w", "-o", dir, "earshot/cmd/earshot"},
		append([]string{"test", "-c", "-vet=off", "-tags=kernels", "-ldflags=-s -w", "-o", dir}, packages...),
	} {
		cmd := exec.CommandContext(ctx, "go", args...)
		cmd.Env = append(os.Environ(), "CGO_ENABLED=0", "GOOS=linux", "GOARCH="+machineOf(arch).goarch, "GOARM=6", "GOAMD64=v1", "GOARM64=v8.0")
		if _, err := output(cmd); err != nil {
			return "", err
		}
	}
	return tree + ".cpio", archive(ctx, tree, tree+".cpio")
}
