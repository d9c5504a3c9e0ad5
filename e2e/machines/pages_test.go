//go:build machines

package machines

import (
	"cmp"
	"path"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/guide"
)

// A pageRunner does what a page of the manual says. The page has three kinds of steps:
//   - a block "console", with lines such as "n1$ COMMAND", each followed by its output if that matters.
//     "…" stands for any text;
//   - a block that begins with "# n1: FILE", perhaps after a line with #!, which is that file;
//   - a comment "<!-- WHAT -->", for what the reader does by hand, or sees.
type pageRunner struct {
	t           *testing.T
	machines    map[string]*Machine // by their prompts
	each        []*Machine          // those of the prompt "each"
	manualSteps map[string]func()   // by the text of their comments
	dir         string              // where the commands run, if not at home

	printed string // by all commands
	last    string // by the last one
}

// home is where the commands run.
const home = "/root"

var (
	step   = regexp.MustCompile("(?s)```(\\w*)\n(.*?)```|<!-- (.*?) -->")
	prompt = regexp.MustCompile(`(?m)^(\w+)\$ (.*)\n`)
	file   = regexp.MustCompile(`^(?:#!.*\n)?# (\w+): (\S+)\n`)
)

func (r *pageRunner) at(host string) []*Machine {
	if host == "each" {
		return r.each
	}
	return []*Machine{r.machines[host]}
}

// follow does what a page says, or with "PAGE#HEADING" one section of it.
func (r *pageRunner) follow(page string) {
	r.t.Helper()
	text := guide.Read(r.t, "../../docs/"+page)
	require.True(r.t, step.MatchString(text), "%s has nothing to do", page)
	for _, s := range step.FindAllStringSubmatch(text, -1) {
		kind, block, byHand := s[1], s[2], s[3]
		switch {
		case byHand != "" && r.manualSteps[byHand] != nil:
			r.manualSteps[byHand]()
		case kind == "console":
			outputs := prompt.Split(block, -1)[1:]
			for i, line := range prompt.FindAllStringSubmatch(block, -1) {
				for _, m := range r.at(line[1]) {
					r.run(m, line[2], outputs[i])
				}
			}
		case file.MatchString(block):
			first := file.FindStringSubmatch(block)
			name := first[2]
			if !path.IsAbs(name) {
				name = path.Join(home, name)
			}
			for _, m := range r.at(first[1]) {
				m.Write(name, block)
			}
		case kind == "text", kind == "sh", strings.HasPrefix(block, "# /"):
			// Output, or a step on none of these machines. TestEveryCommandOfTheGuidesHasATest accounts for those.
		default:
			r.t.Fatalf("%s: the test cannot follow\n%s", page, s[0])
		}
	}
}

// looks matches commands that change nothing, so a reader repeats them until the cluster has settled.
var looks = regexp.MustCompile(`^(curl|sudo (docker exec earshot /)?earshot (status|which|events))\b`)

func (r *pageRunner) run(m *Machine, command, want string) {
	r.t.Helper()
	if command == "sudo reboot" {
		m.Reboot()
		return
	}
	if JoinCommand(command) != "" {
		command = strings.Replace(command, JoinCommand(command), JoinCommand(r.printed), 1)
	}
	if !looks.MatchString(command) {
		r.last = m.Run("cd " + cmp.Or(r.dir, home) + " && " + command)
		if r.printed += r.last; want != "" && !matches(r.last, want) {
			r.t.Errorf("%s$ %s\n%s\nThe page has\n%s", m.Name, command, r.last, want)
		}
		return
	}
	m.lab.Eventually(m.Name+"$ "+command, func() (err error) {
		// A status that is not healthy has an exit status of its own.
		if r.last, err = m.Try(command); want == "" {
			return err
		}
		if !matches(r.last, want) {
			return outputMismatch(r.last)
		}
		return nil
	})
}

// aptInstall installs packages from the machine's own repository: see root.sh.
func aptInstall(m *Machine, packages string) {
	m.Run("apt-get install --yes --no-install-recommends " + packages)
}

// An outputMismatch is what a command has printed in place of the page's text.
type outputMismatch string

func (m outputMismatch) Error() string { return "it prints\n" + string(m) }

// varying is what differs from run to run: codes, numbers but those in names, what is aligned to them, and the last clients.
var varying = regexp.MustCompile(`(?m)(-|[0-9.]+%)$|(last|no) new client.*|(\b[A-Z2-7]{4}-){6}[A-Z2-7]{2}|\b[0-9][0-9.]*(ms|s)?|[█░]+`)

func form(output string) string {
	return strings.Join(strings.Fields(varying.ReplaceAllString(output, "#")), " ")
}

func matches(output, want string) bool {
	pattern := regexp.MustCompile(` ?… ?`).ReplaceAllString(regexp.QuoteMeta(form(want)), ".*")
	return regexp.MustCompile("^" + pattern + "$").MatchString(form(output))
}
