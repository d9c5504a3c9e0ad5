package e2e

import (
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/release"
)

// releasedCommands returns the commands of a release's program.
func releasedCommands(t *testing.T, commit string) []string {
	t.Helper()
	// The layout of help differs between releases. That of completion does not.
	out, err := exec.CommandContext(t.Context(), releasedProgram(t, commit), "__complete", "").Output()
	require.NoError(t, err, "list the commands of %s", commit)
	var commands []string
	for _, match := range regexp.MustCompile(`(?m)^([a-z]+)\t`).FindAllStringSubmatch(string(out), -1) {
		commands = append(commands, match[1])
	}
	require.NotEmpty(t, commands, "%s lists no command:\n%s", commit, out)
	return commands
}

// Operators of a mixed cluster look up in the changelog what their oldest node can do.
func TestTheChangelogHasEachCommandInTheReleaseThatBroughtIt(t *testing.T) {
	t.Parallel()
	changelog, err := os.ReadFile("../CHANGELOG.md")
	require.NoError(t, err)
	known := map[string]bool{"help": true, "completion": true} // these come from cobra
	for _, commit := range release.All() {
		_, section, found := strings.Cut(string(changelog), " ("+commit+")\n")
		require.True(t, found, "no heading of the changelog ends with (%s)", commit)
		section, _, _ = strings.Cut(section, "\n## ")
		if testing.Short() && commit != release.Latest {
			// Without its program, an earlier release is taken to have what its section names.
			for _, match := range regexp.MustCompile("`earshot ([a-z]+)").FindAllStringSubmatch(section, -1) {
				known[match[1]] = true
			}
			continue
		}
		for _, command := range releasedCommands(t, commit) {
			if !known[command] && !regexp.MustCompile("`earshot "+command+"[ `]").MatchString(section) {
				t.Errorf("release %s brought `earshot %s`, and its section does not name it", commit, command)
			}
			known[command] = true
		}
	}
}
