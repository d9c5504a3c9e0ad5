package e2e

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/guide"
)

// These tests promote a replica that lacks writes which the primary has acknowledged.

// A laggingPair is the recipe for MariaDB with semi-synchronous replication. So n2 has received each acknowledged write.
type laggingPair struct {
	t      *testing.T
	n1, n2 *machine
	client visitor
}

const acknowledgedRows = 500

func newLaggingPair(t *testing.T) laggingPair {
	t.Helper()
	l, n1, n2, _ := mariaDBPair(t, "rpl_semi_sync_master_enabled=ON\nrpl_semi_sync_slave_enabled=ON\nrpl_semi_sync_master_wait_no_slave=OFF\n")
	n1.awaitSuccess(`mariadb -Nse "show status like 'rpl_semi_sync_master_status'" | grep ON`)
	n2.awaitSuccess("mariadb -e 'select * from app.log'")
	n2.sh("sed -i 's/, 60)/, 2)/' /usr/local/sbin/db-promote") // or each refusal would take a minute
	return laggingPair{t, n1, n2, visitorsOf(l)[0]}
}

// write inserts the rows through the virtual IP.
func (p laggingPair) write() {
	p.t.Helper()
	require.NoError(p.t, p.client.with("tcp", 3306, func(conn net.Conn) error {
		err := errors.Join(conn.SetDeadline(time.Now().Add(recipeLimit)), mysqlLogIn(conn))
		for i := 0; i < acknowledgedRows && err == nil; i++ {
			err = mysqlInsert(conn)
		}
		return err
	}))
}

// lock keeps n2 from applying writes, as a backup does.
func (p laggingPair) lock() (unlock func()) {
	p.t.Helper()
	_, err := p.n2.Namespace.Start(p.n2.command("exec mariadb -e 'flush tables with read lock; do sleep(3600)'"))
	require.NoError(p.t, err)
	const backup = "select id from information_schema.processlist where info like 'do sleep%'"
	p.n2.awaitSuccess(`mariadb -Nse "` + backup + `" | grep .`)
	return func() { p.n2.sql("kill " + p.n2.sql(backup)) }
}

// refuses requires that a promotion fails for a reason, and leaves n2 read-only.
func (p laggingPair) refuses(position, reason string) {
	p.t.Helper()
	output, code := p.n2.try(promotion(p.t, position))
	if code == 0 || !strings.Contains(output, reason) {
		p.t.Fatalf("exit status %d with %s rows, want a refusal with %q: %s", code, p.rows(), reason, output)
	}
	p.n2.sh(`mariadb -Nse "show variables like 'read_only'" | grep ON`)
}

func (p laggingPair) rows() string {
	p.t.Helper()
	return p.n2.sql("select count(*) from app.log")
}

// promotes repeats the promotion until it succeeds. Then n2 must have all rows, and get the clients.
func (p laggingPair) promotes(position string) {
	p.t.Helper()
	p.promotesWithAllRows(position)
	p.getsClients(position)
}

// promotesBarred is promotes for a replica that Earshot has barred. The operator has to confirm its data.
func (p laggingPair) promotesBarred(position string) {
	p.t.Helper()
	p.promotesWithAllRows(position)
	p.n2.awaitSuccess("earshot move db n2 --force")
	p.getsClients(position)
}

// writeWhileStopped is write for a replica with a stopped thread. Its bar takes some seconds, and the writes may not.
func (p laggingPair) writeWhileStopped() {
	p.t.Helper()
	p.write()
	p.n2.awaitSuccess(`earshot status --json | grep '"code": *"barred"'`)
}

func (p laggingPair) promotesWithAllRows(position string) {
	p.t.Helper()
	p.n2.awaitSuccess(promotion(p.t, position))
	rows := p.rows()
	if rows != strconv.Itoa(acknowledgedRows) {
		p.t.Fatalf("n2 has %s of %d rows", rows, acknowledgedRows)
	}
}

func (p laggingPair) getsClients(position string) {
	p.t.Helper()
	allServed(p.t, "n2 takes writes", []visitor{p.client}, insertsRow)
	p.n2.sh(promotion(p.t, position)) // it is safe to repeat
}

// restartPrimary brings n1's server back, read-only, and spares n2 the minute until its next attempt to connect.
func (p laggingPair) restartPrimary() {
	p.t.Helper()
	require.NoError(p.t, p.n1.Port.Replug())
	p.n1.startMariaDB("")
	p.n2.sql("stop replica; start replica")
}

func TestTheRecipeForMariaDBLosesNoWrite(t *testing.T) {
	longTest(t)
	for name, play := range map[string]func(p laggingPair){
		"a backup holds the replica up": func(p laggingPair) {
			unlock := p.lock()
			p.write()
			p.n1.losePower()
			p.refuses("", "is not applied")
			p.n2.sh("! timeout 1 " + promotion(p.t, "")) // as a caller with a time limit ends it
			unlock()
			p.promotes("")
		},
		"the SQL thread is stopped": func(p laggingPair) {
			p.n2.sql("stop replica sql_thread")
			p.writeWhileStopped()
			p.n1.losePower()
			p.promotesBarred("")
		},
		"the SQL thread has failed": func(p laggingPair) {
			p.n2.sql("set sql_log_bin=0; insert into app.log values (1, 'in the way')")
			p.writeWhileStopped()
			p.n1.losePower()
			p.refuses("", "is not applied")
			p.n2.sql("set sql_log_bin=0; delete from app.log")
			p.promotesBarred("")
		},
		"both threads are stopped, and started again": func(p laggingPair) {
			p.n2.sql("stop replica sql_thread")
			p.writeWhileStopped()
			p.n1.losePower()
			p.n2.sql("stop replica")
			p.refuses("", "is not applied")
			p.n2.sh("mariadb-binlog /var/lib/mysql/*relay-bin.0* | grep -q 'insert into app.log'")
			p.n2.sql("start replica")
			p.refuses("", "the relay log was deleted")
			p.restartPrimary()
			p.promotesBarred(p.n1.stopWrites())
		},
		"the replica restarts": func(p laggingPair) {
			p.n2.sql("stop replica sql_thread")
			p.writeWhileStopped()
			p.n1.losePower()
			p.n2.stopServer()
			p.n2.startMariaDB("--skip-slave-start")
			p.refuses("", "no GTID position")
			p.n2.stopServer()
			p.n2.startMariaDB("")
			p.refuses("", "the relay log was deleted")
			p.restartPrimary()
			p.n1.startAgent()
			p.promotesBarred(p.n1.stopWrites())
		},
		"the replica uses no GTID": func(p laggingPair) {
			p.n2.sql("stop replica; change master to master_use_gtid=no; start replica io_thread")
			p.write()
			p.n1.losePower()
			p.refuses("", "no GTID position")
		},
		"a switchover before the replica has received the writes": func(p laggingPair) {
			p.n1.sql("set global rpl_semi_sync_master_enabled=OFF")
			p.n2.sql("stop replica io_thread")
			p.writeWhileStopped()
			position := p.n1.stopWrites()
			p.refuses(position, "is not applied")
			p.n2.sql("start replica io_thread")
			p.promotesBarred(position)
		},
	} {
		t.Run(name, func(t *testing.T) { play(newLaggingPair(t)) })
	}
}

// MariaDB 12 has words for read_only, where Debian's server has numbers. So a script stands in for the client.
func TestTheRecipeForMariaDBKnowsEachValueOfReadOnly(t *testing.T) {
	t.Parallel()
	_, script := mariaDBRecipe.file(t, "sbin/db-role\n")
	dir := t.TempDir()
	require.NoError(t, os.WriteFile(filepath.Join(dir, "role"), []byte(`mariadb() { echo "$READ_ONLY"; }`+"\n"+script), 0o600))
	for value, isPrimary := range map[string]bool{
		"0": true, "OFF": true, "1": false, "ON": false, "NO_LOCK": false, "NO_LOCK_NO_ADMIN": false, "": false,
	} {
		check := exec.CommandContext(t.Context(), "sh", filepath.Join(dir, "role"))
		check.Env = append(os.Environ(), "READ_ONLY="+value)
		err := check.Run()
		assert.Equal(t, isPrimary, err == nil, "read_only is %q, and the check's error is %v", value, err)
	}
}

// redisCounts adds one to a counter, and returns an error unless Redis has acknowledged that.
func redisCounts(v visitor) error {
	return v.with("tcp", 6379, func(conn net.Conn) error {
		_, err := conn.Write([]byte("incr counter\r\n"))
		if err != nil {
			return err
		}
		answer, err := bufio.NewReader(conn).ReadString('\n')
		if !strings.HasPrefix(answer, ":") {
			return errors.Join(fmt.Errorf("the answer is %q", answer), err)
		}
		return nil
	})
}

// The old primary keeps the virtual IP for some seconds after Sentinel has promoted a replica.
func TestTheRecipeForSentinelLosesNoWriteInASwitchover(t *testing.T) {
	longTest(t)
	const page = recipeSection("databases.md#Redis with Sentinel")
	l, n1, n2, n3 := threeMachines(t, "redis-server")
	client := visitorsOf(l)[0]
	withoutPassword := regexp.MustCompile(`REDISCLI_AUTH=\w+ `)
	run := func(words string) (code int) {
		for _, command := range guide.BlockWith(t, page.path(), words).Commands() {
			_, code = n1.try(withoutPassword.ReplaceAllString(command, ""))
		}
		return code
	}
	config := guide.BlockWith(t, page.path(), "user check").Text + "dir /run\nprotected-mode no\nrepl-diskless-sync-delay 0\n"
	n1.write("/run/redis.conf", config)
	n2.write("/run/redis.conf", config+"replicaof 192.168.56.11 6379\n")
	n3.write("/run/redis.conf", config+"replicaof 192.168.56.11 6379\nreplica-priority 200\n")
	for _, m := range []*machine{n1, n2, n3} {
		m.serve("redis-server /run/redis.conf", 6379)
	}
	n1.awaitSuccess("redis-cli info replication | grep -c state=online | grep -x 2")
	n1.write("/run/sentinel.conf", "dir /run\nsentinel monitor db 192.168.56.11 6379 1\n")
	_, err := n1.Namespace.Start(n1.command("exec redis-server /run/sentinel.conf --sentinel"))
	require.NoError(t, err)
	n1.awaitSuccess("redis-cli -p 26379 sentinel replicas db | grep -cx ok | grep -x 2")
	page.install(t, "services:", n1, n2, n3)
	startByFiles(n1, n2, n3)
	n3.awaitDatabase("n1")

	t.Log("no failover begins while a replica lags")
	n2.signal(syscall.SIGSTOP)
	lab.Eventually(t, recipeLimit, "n1 takes a write", func() error { return redisCounts(client) })
	assert.NotZero(t, run("sentinel failover"), "a failover has begun")
	n2.signal(syscall.SIGCONT)
	run("config rewrite")
	n3.awaitDatabase("n1")

	t.Log("a client writes during the switchover")
	require.NoError(t, redisCounts(client))
	acknowledged := 2
	require.Zero(t, run("sentinel failover"), "no failover has begun")
	lab.Eventually(t, recipeLimit, "n1 is a replica", func() error {
		if redisCounts(client) == nil {
			acknowledged++
		}
		role := n1.sh("redis-cli role")
		if !strings.HasPrefix(role, "slave") {
			return errors.New(role)
		}
		return nil
	})
	run("config rewrite")
	n1.sh("grep -x 'min-replicas-to-write 1' /run/redis.conf")
	n3.awaitDatabase("n2")
	kept := strings.TrimSpace(n2.sh("redis-cli get counter"))
	if kept != strconv.Itoa(acknowledged) {
		t.Errorf("n2 has %s of %d writes", kept, acknowledged)
	}
	allServed(t, "n2 takes writes", []visitor{client}, redisCounts)
}
