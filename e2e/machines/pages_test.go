//go:build machines

package machines

import (
	"os"
	"regexp"
	"strings"
	"testing"
)

// A reader does what a page of the manual says. The page has two kinds of steps:
//   - a block "console", with lines such as "n1$ COMMAND", each followed by its output if that matters.
//     "…" stands for any text;
//   - a comment "<!-- WHAT -->", for what the reader does by hand, or sees.
type reader struct {
	t        *testing.T
	machines map[string]*Machine // by their prompts
	hands    map[string]func()

	printed string // by all commands
	last    string // by the last one
}

// home is where the commands run.
const home = "/root"

var (
	step   = regexp.MustCompile("(?s)```(\\w*)\n(.*?)```|<!-- (.*?) -->")
	prompt = regexp.MustCompile(`(?m)^(\w+)\$ (.*)\n`)
)

func (r *reader) follow(page string) {
	r.t.Helper()
	text, err := os.ReadFile("../../docs/" + page)
	if err != nil {
		r.t.Fatal(err)
	}
	for _, s := range step.FindAllStringSubmatch(string(text), -1) {
		kind, block, byHand := s[1], s[2], s[3]
		switch {
		case byHand != "" && r.hands[byHand] != nil:
			r.hands[byHand]()
		case kind == "console":
			outputs := prompt.Split(block, -1)[1:]
			for i, line := range prompt.FindAllStringSubmatch(block, -1) {
				r.run(line[1], line[2], outputs[i])
			}
		default:
			r.t.Fatalf("%s: the test cannot follow\n%s", page, s[0])
		}
	}
}

// looks matches commands that change nothing, so a reader repeats them until the cluster has settled.
var looks = regexp.MustCompile(`^(curl|sudo earshot (status|which|events))\b`)

func (r *reader) run(host, command, want string) {
	r.t.Helper()
	m := r.machines[host]
	if JoinCommand(command) != "" {
		command = strings.Replace(command, JoinCommand(command), JoinCommand(r.printed), 1)
	}
	if !looks.MatchString(command) {
		r.last = m.Run("cd " + home + " && " + command)
		if r.printed += r.last; want != "" && !matches(r.last, want) {
			r.t.Errorf("%s$ %s\n%s\nThe page has\n%s", host, command, r.last, want)
		}
		return
	}
	m.lab.Eventually(host+"$ "+command, func() (err error) {
		// A status that is not healthy has an exit status of its own.
		if r.last, err = m.Try(command); want == "" {
			return err
		}
		if !matches(r.last, want) {
			return differs(r.last)
		}
		return nil
	})
}

type differs string

func (d differs) Error() string { return "it prints\n" + string(d) }

// varying is what differs from run to run: codes, numbers but those in names, and what is aligned to them.
var varying = regexp.MustCompile(`(\b[A-Z2-7]{4}-){6}[A-Z2-7]{2}|\b[0-9][0-9.]*(ms|s)?|[█░]+`)

func form(output string) string {
	return strings.Join(strings.Fields(varying.ReplaceAllString(output, "#")), " ")
}

func matches(output, want string) bool {
	pattern := regexp.MustCompile(` ?… ?`).ReplaceAllString(regexp.QuoteMeta(form(want)), ".*")
	return regexp.MustCompile("^" + pattern + "$").MatchString(form(output))
}
