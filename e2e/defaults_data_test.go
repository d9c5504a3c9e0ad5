package e2e

import (
	"fmt"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// choices runs a command that must stop at a database or a file server, and returns the commands that it offers.
func (m *machine) choices(line string) (commands []string) {
	m.t.Helper()
	said, code := m.try(line)
	require.Equal(m.t, 1, code, "%s\n%s", line, said)
	for _, found := range regexp.MustCompile(`(?m)^ +sudo (earshot .*)$`).FindAllStringSubmatch(said, -1) {
		commands = append(commands, found[1])
	}
	require.NotEmpty(m.t, commands, "%s\n%s", line, said)
	return commands
}

func TestTheCommandsStopAtADatabaseOrAFileServer(t *testing.T) {
	t.Parallel()
	m := newMachine(t, newEmptyLab(t, lab.Options{Nodes: 1}).Nodes[0])
	vip := serviceAddr.String()
	m.choices("earshot init " + vip + " 3306")
	assert.False(t, m.Exists(configFile), "the config is written")
	m.sh("earshot init " + vip + " 80 check=none")

	for line, count := range map[string]int{
		"earshot service add 192.168.56.21 5432 active=one --check tcp://127.0.0.1:5432 --dry-run": 4,
		"earshot service set web ports=80,2049 --dry-run":                                          3,
	} {
		commands := m.choices(line)
		require.Len(t, commands, count, line)
		for i, choice := range commands {
			assert.Equal(t, i < count-1, regexp.MustCompile(`active: (all → )?one`).MatchString(m.sh(choice)), choice)
		}
	}
	for _, choice := range m.choices("earshot service add " + vip + " 5432 --dry-run") { // beside web
		m.sh(choice)
	}
	m.choices("earshot service set web ports=5432 role_by=database --yes") // no check tells the primary
	for _, check := range []string{"", "check=tcp://127.0.0.1:5432", "check=none"} {
		testenv.Contains(t, m.sh("earshot service add 192.168.56.21 5432 role_by=database --dry-run "+check), "nodes: n1")
	}
	testenv.NotContains(t, m.sh("earshot service add 192.168.56.21 5432 role_by=database check=http://127.0.0.1:9200/ --dry-run"), "nodes: n1")
	m.sh("earshot service add 192.168.56.21 5432 --check http://127.0.0.1:8008/primary --yes")
	assert.Subset(t, m.exported("db"), []string{"active: one", "role_by: database", "grace: 3s", "quorum_loss: fence"})
	m.sh("earshot service add 192.168.56.22 5432 --name replicas --check http://127.0.0.1:8008/replica --yes")
	assert.NotContains(t, m.exported("replicas"), "active: one")

	m.sh("earshot service set web ports=80,3306 active=all mac_mode=multicast --yes")
	m.sh("earshot service set web ports=80,3306,3307 drain=1m --yes") // it has been decided
	m.choices("earshot service set web active=one --yes")
	before := m.exported("web")
	for _, change := range []string{"set web ports=80", "set web active=one role_by=hook", "remove web"} {
		_, undo, _ := strings.Cut(m.sh("earshot service "+change+" --yes"), "to undo: ")
		m.sh(strings.TrimSpace(undo) + " --yes")
		assert.Equal(t, before, m.exported("web"), "after the undo of %s", change)
	}
}

func TestNoWriteGoesToAMariaDBReplica(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "mariadbd")
	l, n1, n2 := newMachines(t)
	for i, m := range []*machine{n1, n2} {
		m.installMariaDB(fmt.Sprintf("server_id=%d\nlog_bin=binlog\n", i+1))
		m.startMariaDB("")
		m.sql("reset master")
	}
	n1.sql(appSchema + "; create user copier identified by 'secret'; grant replication slave on *.* to copier")
	n2.replicate(n1)
	vip := serviceAddr.String()
	for _, words := range []string{"3306", "", "3306 active=one", "3300-3399"} {
		n1.choices("earshot init " + vip + " " + words)
	}
	testenv.Contains(t, n1.sh("earshot init "+vip+" 80 --dry-run"), "MySQL listens at tcp/3306 of this address, too", "other_ports: closed")
	assert.NotContains(t, strings.Join(n1.choices("earshot init "+vip+" 3306"), "\n"), "role_by=hook", "for a server that runs")

	// Such a page tells the primary, as xinetd scripts do for HAProxy.
	testenv.Tool(t, "nginx")
	for m, answer := range map[*machine]string{n1: "200 primary", n2: "503 replica"} {
		m.beside().serveNginx("listen 80; listen 8008; location = /primary { return " + answer + "; } } server { listen 81;")
	}
	n2.join(n1.sh(n1.choices("earshot init " + vip + " 3306")[0]))
	awaitStatus(t, n1.Node, "n1 is active", activeIs("n1"))
	for _, v := range visitorsOf(l) {
		require.NoError(t, insertsRow(v))
	}
	assert.Equal(t, fmt.Sprint(visitors), n1.sql("select count(*) from app.log"))
}

func TestADatabaseIsFoundAtAnyPort(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "redis-server")
	m := newMachine(t, newEmptyLab(t, lab.Options{Nodes: 1}).Nodes[0])
	m.serve("redis-server --save '' --port 7777", 7777)
	commands := m.choices("earshot init " + serviceAddr.String() + " 7777 --dry-run")
	testenv.Contains(t, m.sh(commands[len(commands)-1]), "Redis may send logins in clear text", "mac_mode: unicast")
}

func TestAWebServerWithALocalDatabaseKeepsFence(t *testing.T) {
	longTest(t)
	testenv.Tool(t, "redis-server")
	testenv.Tool(t, "nginx")
	m := newMachine(t, newEmptyLab(t, lab.Options{Nodes: 1}).Nodes[0])
	m.serveNginx("listen 80;")
	init := "earshot init " + serviceAddr.String() + " 80 --dry-run "
	testenv.Contains(t, m.sh(init+"active=one"), "quorum_loss: survive")
	m.beside().serveRedis("--bind 127.0.0.1")
	testenv.NotContains(t, m.sh(init+"active=one"), "survive")
	testenv.NotContains(t, m.sh(init), "other_ports")
}

// Without role_by, n1 would serve its old data.
func TestAFileBarsAFormerPrimaryO8(t *testing.T) {
	longTest(t)
	c := newOneActiveCluster(t, lab.Options{Nodes: 3}, serviceAddr)
	for i, n := range c.Nodes {
		s := n.Config.Services["db"]
		s.RoleBy = ""
		n.Config.Services["db"] = s
		c.setFile(n, "primary", i == 0)
	}
	n1, n2 := c.Nodes[0], c.Nodes[1]
	require.Equal(t, n1, c.start())
	require.NoError(t, n1.Kill())
	c.setFile(n2, "primary", true)
	require.Equal(t, n2, c.served(n1))
	require.NoError(t, n1.Start())
	c.setFile(n2, "primary", false)
	lab.Eventually(t, formLimit, "n1 is barred, and no node is active", func() error {
		s, err := n2.API.Status(t.Context())
		if err != nil {
			return err
		}
		if v := s.Services[0]; v.ActiveNode != "" || !strings.Contains(v.Nodes[0].Unfit, "second primary") {
			return fmt.Errorf("%+v", v)
		}
		return nil
	})
}
