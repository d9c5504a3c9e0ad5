package e2e

import (
	"errors"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/guide"
	"earshot/internal/devtools/testenv"
)

// The sh blocks of these pages have commands for a running cluster. Each must succeed, in the page's order.
func TestTheCommandsOfTheManualRun(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "tcpdump")
	for page, before := range map[string]string{
		"operations.md":      "earshot service add 192.168.56.22 80 name=db active=one quorum_loss=survive --yes",
		"failover.md":        "earshot service add 192.168.56.21 53 --yes",
		"active-one.md":      "earshot service remove web --yes",
		"troubleshooting.md": "",
		"network.md":         "",
		"quorum.md":          "",
		"platforms.md":       "earshot service set web mac_mode=unicast --yes",
		"monitoring.md":      "",
	} {
		t.Run(page, func(t *testing.T) {
			t.Parallel()
			l := newLab(t, lab.Options{Nodes: 4})
			n1 := newMachine(t, l.Nodes[0])
			n2 := newMachine(t, l.Nodes[1])
			n2.join(n1.sh("earshot init 192.168.56.20 80"))
			awaitShares(t, "joined", n1, n2)
			said := n1.sh(before)
			for _, line := range commandsOf(t, page) {
				switch {
				case strings.HasPrefix(line, "earshot join "):
					newMachine(t, l.Nodes[2]).join(said)
				case strings.HasPrefix(line, "ssh n1 "):
					newMachine(t, l.Nodes[3]).sh(`ssh() { shift; EARSHOT_SOCKET=` + n1.root + `/run/earshot.sock "$@"; }; ` + line)
				case strings.HasPrefix(line, "tcpdump "):
					testenv.Contains(t, n1.sh("timeout 5 "+line+" || [ $? = 124 ]"), "listening on")
				case strings.HasSuffix(line, "--follow"): // it runs until it is interrupted
					n1.sh(`timeout 1 "$BIN"` + strings.TrimPrefix(line, "earshot") + ` || [ $? = 124 ]`)
				case regexp.MustCompile(`^earshot (service (add|set|remove)|apply|key rotate)`).MatchString(line):
					n1.sh("cd /run; " + line + " --yes")
				case strings.HasPrefix(line, "earshot status"):
					lab.Eventually(t, time.Minute, line, func() error {
						if _, code := n1.try(line); code != 0 {
							return errors.New(n1.sh("earshot status"))
						}
						return nil
					})
				default:
					said = n1.sh("cd /run; " + line)
				}
			}
		})
	}
}

// commandsOf returns the commands in the sh blocks of a page.
func commandsOf(t *testing.T, page string) (lines []string) {
	t.Helper()
	for _, block := range guide.Blocks(guide.Read(t, "../docs/"+page)) {
		if block.Language == "sh" {
			lines = append(lines, block.Commands()...)
		}
	}
	require.NotEmpty(t, lines, "%s has no command", page)
	return lines
}
