package e2e

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/guide"
)

// pageLimit is how long a test waits for on_warning or on_cleared, which wait for a fault to last.
const pageLimit = time.Minute

// A mailingSite is a web cluster from `init` and `join`, whose nodes have the manual's mail recipe.
type mailingSite struct {
	*lab.Lab
	t        *testing.T
	machines []*machine
	servers  map[string]*load.Server
}

// newMailingSite builds a lab of some machines, of which the first ones form the cluster.
func newMailingSite(t *testing.T, machines, members int) *mailingSite {
	t.Helper()
	s := &mailingSite{Lab: newEmptyLab(t, lab.Options{Nodes: machines}), t: t, servers: map[string]*load.Server{}}
	for _, n := range s.Nodes {
		s.machines = append(s.machines, newMachine(t, n))
		s.startServer(s.machines[len(s.machines)-1])
	}
	s.machines[0].sh("earshot init " + serviceAddr.String() + " 80")
	s.machines[0].followMailRecipe()
	for _, m := range s.machines[1:members] {
		s.add(m)
	}
	allServe(t, s.machines[:members]...)
	lab.Eventually(t, formLimit, "all nodes would take over", func() error { return lab.Armed(t.Context(), s.Nodes[:members]) })
	return s
}

func (s *mailingSite) add(m *machine) {
	s.t.Helper()
	m.sh("earshot join " + s.machines[0].sh("earshot invite -q"))
	m.followMailRecipe()
}

// followMailRecipe takes the script and the hooks from the manual. The lab has neither systemd nor a mail server, so
// the script runs directly, and its mails go to a file. TestHooksSendMail has both.
func (m *machine) followMailRecipe() {
	m.t.Helper()
	script := guide.BlockWith(m.t, "../docs/monitoring.md", "sendmail").Text
	hooks := guide.BlockWith(m.t, "../docs/monitoring.md", "on_cleared").Text
	m.write("/run/earshot-mail", strings.Replace(script, "/usr/sbin/sendmail -i root", "cat >>/run/mails", 1))
	m.add("/etc/earshot/earshot.yaml", strings.ReplaceAll(hooks, "systemd-run --wait --quiet --collect /usr/local/sbin/", "sh /run/"))
	m.sh(`ln -sf "$BIN" /run/earshot; earshot reload`)
}

// subjects lists the subjects of the mails that a machine has sent.
func (m *machine) subjects() (all []string) {
	for line := range strings.Lines(m.file("/run/mails")) {
		if subject, is := strings.CutPrefix(strings.TrimSpace(line), "Subject: "); is {
			all = append(all, subject)
		}
	}
	return all
}

// awaitPages waits until on_warning has run so many times.
func (m *machine) awaitPages(want int) {
	m.t.Helper()
	lab.Eventually(m.t, pageLimit, fmt.Sprintf("%d pages of %s", want, m.Name), func() error {
		if got := strings.Count(m.file("/run/agent.log"), `msg="hook ran" hook=on_warning`); got < want {
			return fmt.Errorf("on_warning has run %d times", got)
		}
		return nil
	})
}

// awaitMail waits for a mail whose subject has some words.
func (m *machine) awaitMail(words string) {
	m.t.Helper()
	lab.Eventually(m.t, pageLimit, fmt.Sprintf("a mail of %s with %q", m.Name, words), func() error {
		if !strings.Contains(strings.Join(m.subjects(), "\n"), words) {
			status, _ := m.try("earshot status")
			return fmt.Errorf("it has sent %q, and its status is\n%s", m.subjects(), status)
		}
		return nil
	})
}

func (s *mailingSite) startServer(m *machine) {
	s.t.Helper()
	server, err := load.Serve(m.Namespace, load.Service{Name: m.Name, HTTP: []string{":80"}})
	require.NoError(s.t, err)
	s.servers[m.Name] = server
	s.t.Cleanup(func() { server.Close() })
}

func (s *mailingSite) stopServer(m *machine) { s.servers[m.Name].Close() }

func (s *mailingSite) cutPower(m *machine) {
	s.t.Helper()
	require.NoError(s.t, s.SetLink(m.Node, false))
	m.KillUnit()
	require.NoError(s.t, m.FlushRuleset())
}

func (s *mailingSite) boot(m *machine) {
	s.t.Helper()
	lab.Eventually(s.t, formLimit, m.Name+" is off", func() error {
		if out, code := m.try("earshot flush"); code != 0 {
			return errors.New(out)
		}
		return nil
	})
	require.NoError(s.t, s.SetLink(m.Node, true))
	m.sh("systemctl start earshot")
}
