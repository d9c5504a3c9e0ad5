package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/guide"
	"earshot/internal/devtools/testenv"
)

// recipeLimit is the time limit for a step that waits for a server's own timers.
const recipeLimit = time.Minute

// A recipeSection is PAGE#HEADING of a recipe whose test picks its blocks one by one.
type recipeSection string

func (s recipeSection) path() string { return "../docs/" + string(s) }

// namedFile matches the head of a block that is a whole file.
var namedFile = regexp.MustCompile(`^(?:#!.*\n)?# \w+: (/\S+)\n`)

// file returns the name and the text of the file that has some words.
func (s recipeSection) file(t *testing.T, words string) (name, text string) {
	t.Helper()
	text = guide.BlockWith(t, s.path(), words).Text
	head := namedFile.FindStringSubmatch(text)
	require.NotNil(t, head, "this block names no file:\n%s", text)
	return head[1], text
}

// command returns the only command of the block that has some words.
func (s recipeSection) command(t *testing.T, words string) string {
	t.Helper()
	commands := guide.BlockWith(t, s.path(), words).Commands()
	if len(commands) != 1 {
		t.Fatalf("the block with %q has the commands %q", words, commands)
	}
	return commands[0]
}

// install writes the file that has some words on each machine.
func (s recipeSection) install(t *testing.T, words string, machines ...*machine) {
	t.Helper()
	name, text := s.file(t, words)
	for _, m := range machines {
		m.sh(`mkdir -p "$(dirname ` + name + `)"`)
		m.write(name, text)
		if strings.HasPrefix(text, "#!") {
			m.sh("chmod +x " + name)
		}
	}
}

// threeMachines builds a lab for a recipe with large servers.
func threeMachines(t *testing.T, tools ...string) (l *lab.Lab, n1, n2, n3 *machine) {
	t.Helper()
	for _, tool := range tools {
		testenv.Tool(t, tool)
	}
	takePlaces(t, heavyLab)
	l = newEmptyLab(t, lab.Options{Nodes: 3})
	return l, newMachine(t, l.Nodes[0]), newMachine(t, l.Nodes[1]), newMachine(t, l.Nodes[2])
}

// startByFiles gives the machines one key, and starts their agents. They have their config files.
func startByFiles(machines ...*machine) {
	machines[0].sh("earshot keygen")
	key := machines[0].file("/etc/earshot/key")
	for _, m := range machines {
		m.write("/etc/earshot/key", key)
		m.sh("chmod 600 /etc/earshot/key")
		m.startAgent()
	}
}

// startAgent gives the agent only the capabilities of its unit, because a recipe's check must work with those.
func (m *machine) startAgent() {
	m.t.Helper()
	m.sh("setpriv --bounding-set=-all,+net_admin,+net_raw,+sys_nice,+bpf systemctl start earshot")
}

// awaitSuccess repeats a shell command until it succeeds.
func (m *machine) awaitSuccess(line string) {
	m.t.Helper()
	lab.Eventually(m.t, recipeLimit, m.Name+"# "+line, func() error {
		output, code := m.try(line)
		if code != 0 {
			return fmt.Errorf("exit status %d: %s", code, output)
		}
		return nil
	})
}

// losePower takes a machine off the network, and kills its agent and its server.
func (m *machine) losePower() {
	m.t.Helper()
	require.NoError(m.t, m.Port.Unplug())
	m.killAll()
}
