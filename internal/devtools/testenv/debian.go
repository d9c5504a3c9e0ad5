package testenv

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
)

// DebianSource returns the address from which this machine gets Debian's packages.
func DebianSource(ctx context.Context) (string, error) {
	release, _ := os.ReadFile("/etc/os-release") // without it, only the first query can match
	queries := [][]string{{"Label: Debian"}}
	if m := regexp.MustCompile(`(?m)^VERSION_CODENAME=(\w+)`).FindSubmatch(release); m != nil {
		// Labels are unknown until the first apt-get update.
		queries = append(queries, []string{"--no-release-info", "Release: " + string(m[1]), "Component: main"})
	}
	for _, query := range queries {
		args := append([]string{"indextargets", "--format", "$(REPO_URI)", "Identifier: Packages"}, query...)
		out, err := exec.CommandContext(ctx, "apt-get", args...).Output()
		if err != nil {
			return "", fmt.Errorf("apt-get indextargets: %w", err)
		}
		if found := strings.Fields(string(out)); len(found) > 0 {
			return found[0], nil
		}
	}
	return "", errors.New("apt knows no Debian source on this machine")
}
