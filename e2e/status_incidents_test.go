package e2e

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/cmdtest"
	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

// An incident is an ordinary fault and its repair, as the operator of one node reads them.
type incident struct {
	nodes, reader int
	fault, repair func(s *mailingSite, n []*machine)
	// nagiosExit is the exit status of `status --nagios` during the fault.
	nagiosExit int
	// pages is the number of warnings that must have paged before a repair of several nodes. A warning that
	// pages between two of its steps rightly sends one more mail.
	pages int
}

func loses(nodes ...int) func(*mailingSite, []*machine) {
	return func(s *mailingSite, n []*machine) {
		for _, i := range nodes {
			s.cutPower(n[i-1])
		}
		servedSoon(s.t, s.Lab, load.HTTP, webPort)
	}
}

func each(do func(*mailingSite, *machine), nodes ...int) func(*mailingSite, []*machine) {
	return func(s *mailingSite, n []*machine) {
		for _, i := range nodes {
			do(s, n[i-1])
		}
	}
}

func atSwitch(line string) func(*mailingSite, []*machine) {
	return func(s *mailingSite, _ []*machine) {
		testenv.Tool(s.t, "nft")
		shellBy(s.t, s.Service.Run, line)
	}
}

func incidents() map[string]incident {
	boot, start, stop := (*mailingSite).boot, (*mailingSite).startServer, (*mailingSite).stopServer
	unblock := func(_ *mailingSite, m *machine) {
		m.sh("nft delete table inet blockin; nft delete table inet blockout")
	}
	// One rule hits all nodes at once. Otherwise the first one would be declared dead.
	block, open := filter("bridge", "block", "type filter hook forward priority 0", "tcp dport 7440 drop; add rule bridge block c tcp sport 7440 drop")
	return map[string]incident{
		"2-the-follower-dies": {nodes: 2, reader: 1, fault: loses(2), repair: each(boot, 2), nagiosExit: 1},
		"2-the-leader-dies":   {nodes: 2, reader: 2, fault: loses(1), repair: each(boot, 1), nagiosExit: 1},
		"2-one-server-fails":  {nodes: 2, reader: 2, fault: each(stop, 2), repair: each(start, 2), nagiosExit: 1},
		"2-all-servers-fail":  {nodes: 2, reader: 2, fault: each(stop, 1, 2), repair: each(start, 1, 2), nagiosExit: 2, pages: 3},
		"3-two-nodes-die":     {nodes: 3, reader: 3, fault: loses(1, 2), repair: each(boot, 1, 2), nagiosExit: 1, pages: 3},
		"2-one-out-and-one-dies": {nodes: 2, reader: 2, fault: func(s *mailingSite, n []*machine) {
			n[1].sh("earshot out --wait")
			s.cutPower(n[0])
		}, repair: func(s *mailingSite, n []*machine) {
			n[1].sh("earshot in")
			servedSoon(s.t, s.Lab, load.HTTP, webPort)
			s.boot(n[0])
		}, nagiosExit: 2},
		"2-a-typo-in-the-config": {nodes: 2, reader: 2, fault: func(_ *mailingSite, n []*machine) {
			n[1].sh("cd /etc/earshot; cp earshot.yaml good; sed -i '1i wieght: 2' earshot.yaml; ! earshot reload")
		}, repair: func(_ *mailingSite, n []*machine) {
			n[1].sh("mv /etc/earshot/good /etc/earshot/earshot.yaml; earshot reload")
		}, nagiosExit: 1},
		"3-one-dies-beside-a-database": {nodes: 3, reader: 1, fault: func(s *mailingSite, n []*machine) {
			n[0].sh("earshot service add 192.168.56.21 80 --name db active=one --yes; earshot move db n1")
			loses(3)(s, n)
		}, repair: each(boot, 3), nagiosExit: 1},
		"3-a-cable-is-pulled": {nodes: 3, reader: 3, fault: func(s *mailingSite, n []*machine) {
			require.NoError(s.t, s.SetLink(n[2].Node, false))
		}, repair: func(s *mailingSite, n []*machine) {
			require.NoError(s.t, s.SetLink(n[2].Node, true))
		}, nagiosExit: 3},
		"3-a-firewall-blocks-one-agent": {nodes: 3, reader: 3, fault: func(s *mailingSite, _ []*machine) {
			blockAgents(s.t, s.Nodes[2])
		}, repair: each(unblock, 3), nagiosExit: 3},
		"3-a-firewall-blocks-the-agents": {nodes: 3, reader: 2, fault: atSwitch(block), repair: atSwitch(open), nagiosExit: 1},
	}
}

// testdata/incidents has the status, the mails and the log of each incident. -update writes them.
func TestTheTextsOfOrdinaryIncidents(t *testing.T) {
	full := inFull(t)
	for name, in := range incidents() {
		if !full && name != "2-the-leader-dies" {
			continue
		}
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := newMailingSite(t, in.nodes, in.nodes)
			reader := s.machines[in.reader-1]
			logged := len(reader.file("/run/agent.log"))
			in.fault(s, s.machines)
			reader.awaitMail("Earshot on " + reader.Name)
			want := readIncident(t, name)
			status := reader.awaitStatusText(want.status)
			if line, code := reader.try("earshot status --nagios"); code != in.nagiosExit || strings.Count(line, "\n") != 1 {
				t.Errorf("--nagios exits with %d: %s", code, line)
			}
			reader.awaitPages(in.pages)
			in.repair(s, s.machines)
			reader.awaitMail("healthy")
			got := incidentTexts{status, masked(strings.Join(reader.subjects(), "\n")) + "\n", logForPeople(reader.file("/run/agent.log")[logged:], strings.Contains(name, "-die"))}
			got.compare(t, name, want)
			if mails := masked(reader.file("/run/mails")); !strings.Contains(mails, "\n\nwarning: ") || !strings.Contains(mails, "next: ") {
				t.Errorf("the mails lack the warning or the next step:\n%s", mails)
			}
		})
	}
}

// Proof that no mail comes needs an end: the mail of a real fault comes after any that the routine could have sent.
func TestRoutineWorkSendsNoMail(t *testing.T) {
	t.Parallel()
	s := newMailingSite(t, 3, 2)
	n1, n2, n3 := s.machines[0], s.machines[1], s.machines[2]
	require.NoError(t, s.SetLink(n2.Node, false))
	require.NoError(t, lab.Wait(t.Context(), 4*time.Second)) // the length of the flap
	require.NoError(t, s.SetLink(n2.Node, true))
	allServe(t, n1, n2)
	s.add(n3)
	allServe(t, s.machines...)
	n2.sh("earshot out --wait; earshot in")
	for _, m := range s.machines {
		m.upgrade(m.Bin())
		allServe(t, s.machines...)
	}
	n1.sh("earshot service add 192.168.56.22 80 --name shop --yes")
	for _, m := range s.machines {
		m.sh("echo 'nonsense: 1' >>/etc/earshot/earshot.yaml; ! earshot reload")
	}
	for _, m := range s.machines {
		m.awaitMail("a config error")
		for line := range strings.Lines(m.file("/run/mails")) {
			if strings.HasPrefix(line, "resolved: ") || strings.HasPrefix(line, "warning: ") && !strings.Contains(line, "config file has an error") {
				t.Errorf("%s has sent\n%s", m.Name, m.file("/run/mails"))
			}
		}
	}
}

// incidentTexts are what the operator reads of an incident.
type incidentTexts struct{ status, mails, log string }

var (
	clockTime = regexp.MustCompile(`\d\d:\d\d:\d\d`)
	// figures are the connections of a share and their rate, and the handshakes that fail.
	figures    = regexp.MustCompile(`(?m)(%|active |standby) +[\d?]+ +[\d.-]+(?: +(?:-|[\d.]+%))?( .*)?$`)
	lastClient = regexp.MustCompile(`(?m)^(last|no) new client .*`)
	logLine    = regexp.MustCompile(`^time=\S+ level=(\w+) msg=(.*)`)
	// alwaysLogged are the events that do not depend on the order in which the nodes notice something.
	alwaysLogged = regexp.MustCompile(` event=(out|in)\b| code=(config_invalid|no_ready_node)`)
)

func masked(text string) string { return clockTime.ReplaceAllString(text, "HH:MM:SS") }

// awaitStatusText returns the status without what differs between runs, as soon as it is the wanted one.
func (m *machine) awaitStatusText(want string) (got string) {
	m.t.Helper()
	lab.Eventually(m.t, formLimit, "the status of the incident", func() error {
		got = figures.ReplaceAllString(masked(m.sh("LC_ALL=C \"$BIN\" status")), "$1      N       N$2")
		got = lastClient.ReplaceAllString(got, "LAST CLIENT")
		if got != want && !*cmdtest.Updating {
			return fmt.Errorf("it is\n%swant\n%s", got, want)
		}
		return nil
	})
	return got
}

// logForPeople has the levels and messages of a log. A ? marks the lines that may differ between runs.
func logForPeople(log string, nodesDie bool) string {
	var out strings.Builder
	for line := range strings.Lines(log) {
		parts := logLine.FindStringSubmatch(line)
		if parts == nil || parts[1] == "DEBUG" {
			continue
		}
		mark := "?"
		if alwaysLogged.MatchString(line) || nodesDie && strings.Contains(line, " event=fail ") {
			mark = " "
		}
		fmt.Fprintf(&out, "%s %-5s %s\n", mark, parts[1], masked(parts[2]))
	}
	return out.String()
}

const mailsBegin, logBegins = "--- subjects of the mails\n", "--- log\n"

func incidentFile(name string) string { return filepath.Join("testdata", "incidents", name+".txt") }

func readIncident(t *testing.T, name string) (texts incidentTexts) {
	t.Helper()
	file, err := os.ReadFile(incidentFile(name))
	if err != nil && !*cmdtest.Updating {
		t.Fatal(err)
	}
	status, rest, _ := strings.Cut(string(file), mailsBegin)
	mails, log, _ := strings.Cut(rest, logBegins)
	return incidentTexts{status, mails, log}
}

func (got incidentTexts) compare(t *testing.T, name string, want incidentTexts) {
	t.Helper()
	all := got.status + mailsBegin + got.mails + logBegins + got.log
	if word := dialect.FindString(all); word != "" {
		t.Errorf("an operator would stumble over %q:\n%s", word, all)
	}
	if *cmdtest.Updating {
		require.NoError(t, errors.Join(os.MkdirAll(filepath.Dir(incidentFile(name)), 0o755), os.WriteFile(incidentFile(name), []byte(all), 0o644)))
		return
	}
	assert.Equal(t, want.mails, got.mails, "the mails")
	for line := range strings.Lines(want.log) {
		if line[0] != '?' && !slices.Contains(slices.Collect(strings.Lines(got.log)), line) {
			t.Errorf("the log lacks\n%sIt is\n%s", line, got.log)
		}
	}
}
