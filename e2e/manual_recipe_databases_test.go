package e2e

import (
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/coordinator/status/warning"
	"earshot/e2e/lab"
	"earshot/internal/devtools/guide"
)

// installMariaDB does what Debian's package does, and adds lines to the server's config.
func (m *machine) installMariaDB(lines string) {
	m.t.Helper()
	m.write("/etc/mysql/mariadb.conf.d/90-test.cnf", "[mysqld]\nbind-address=0.0.0.0\nskip-name-resolve\ninnodb_log_file_size=8M\n"+lines)
	m.sh("install -d -o mysql /run/mysqld /var/lib/mysql; mariadb-install-db --user=mysql --skip-test-db")
}

func (m *machine) startMariaDB(options string) {
	m.t.Helper()
	m.serve("mariadbd --user=mysql "+options, 3306)
	m.awaitSuccess("mariadb -e 'select 1'")
}

func (m *machine) sql(statements string) string {
	m.t.Helper()
	return strings.TrimSpace(m.sh(`mariadb -Nse "` + statements + `"`))
}

// appSchema has a user without a password, and a table in which each write names its server.
const appSchema = "create database app; create table app.log (id serial primary key, server text); create user app; grant all on app.* to app"

// mysqlExchange sends a packet of the MySQL protocol, unless it is empty, and reads the answer. MariaDB's own client
// cannot choose its source address.
func mysqlExchange(conn net.Conn, sequence byte, packet string) error {
	if packet != "" {
		_, err := conn.Write(append([]byte{byte(len(packet)), byte(len(packet) >> 8), 0, sequence}, packet...))
		if err != nil {
			return err
		}
	}
	head := make([]byte, 4)
	_, err := io.ReadFull(conn, head)
	if err != nil {
		return err
	}
	answer := make([]byte, int(head[0])|int(head[1])<<8)
	_, err = io.ReadFull(conn, answer)
	if err == nil && answer[0] == 0xff {
		return fmt.Errorf("the server says %q", answer[3:])
	}
	return err
}

func mysqlLogIn(conn net.Conn) error {
	err := mysqlExchange(conn, 0, "")
	if err != nil {
		return err
	}
	const capabilities = "\x01\x82\x00\x00" // protocol 4.1
	const packetLimit, charset = "\x00\x00\x01\x00", "\x21"
	return mysqlExchange(conn, 1, capabilities+packetLimit+charset+strings.Repeat("\x00", 23)+"app\x00\x00")
}

func mysqlInsert(conn net.Conn) error {
	return mysqlExchange(conn, 0, "\x03insert into app.log (server) values (@@hostname)")
}

func insertsRow(v visitor) error {
	return v.with("tcp", 3306, func(conn net.Conn) error {
		err := mysqlLogIn(conn)
		if err != nil {
			return err
		}
		return mysqlInsert(conn)
	})
}

// awaitDatabase waits until a node is active, or none for "", and the status has exactly these warnings.
func (m *machine) awaitDatabase(active string, kinds ...warning.Kind) {
	m.t.Helper()
	var want []string
	for _, kind := range kinds {
		want = append(want, kind.Code)
	}
	slices.Sort(want)
	lab.Eventually(m.t, recipeLimit, fmt.Sprintf("%q is active, with the warnings %q", active, want), func() error {
		s, err := m.API.Status(m.t.Context())
		if err != nil {
			return err
		}
		var codes []string
		for _, w := range s.Details {
			codes = append(codes, w.Code)
		}
		slices.Sort(codes)
		hasActive := len(s.Services) == 1 && s.Services[0].ActiveNode == active
		if !hasActive || !slices.Equal(slices.Compact(codes), want) {
			return fmt.Errorf("warnings %+v, services %+v", s.Details, s.Services)
		}
		return nil
	})
}

// awaitChecks waits until the recipe's script has run more often than a bar needs to end.
func (m *machine) awaitChecks() {
	m.t.Helper()
	awaitRise(m.t, "the script runs", 6, func() string {
		return m.sql("select variable_value from information_schema.global_status where variable_name = 'com_show_slave_status'")
	})
}

const mariaDBRecipe = recipeSection("databases.md#MariaDB with a replica")

// mariaDBPair sets up a primary, its replica and a witness as the recipe says. Both servers get some lines of config.
func mariaDBPair(t *testing.T, lines string) (l *lab.Lab, n1, n2, w *machine) {
	t.Helper()
	l, n1, n2, w = threeMachines(t, "mariadbd")
	for i, m := range []*machine{n1, n2} {
		m.installMariaDB(fmt.Sprintf("server_id=%d\nlog_bin=binlog\nlog_slave_updates\nread_only=ON\n%s", i+1, lines))
		m.startMariaDB("")
		m.sql("reset master")
		m.sh("mount -t tmpfs tmpfs /usr/local/sbin")
	}
	mariaDBRecipe.install(t, "sbin/db-role\n", n1, n2)
	mariaDBRecipe.install(t, "sbin/db-promote\n", n1, n2)
	mariaDBRecipe.install(t, "services:", n1, n2)
	recipeSection("databases.md#PostgreSQL with a standby").install(t, "role: witness", w)
	n1.sh(promotion(t, ""))
	n1.sql(appSchema + "; create user copier identified by 'secret'; grant replication slave on *.* to copier")
	n2.replicate(n1)
	startByFiles(n1, n2, w)
	w.awaitDatabase("n1")
	return l, n1, n2, w
}

// promotion returns the recipe's command that promotes a replica. The position is empty in a failover.
func promotion(t *testing.T, position string) string {
	t.Helper()
	return "/usr/local/sbin/" + strings.Replace(mariaDBRecipe.command(t, "sudo db-promote"), "0-1-42", position, 1)
}

// stopWrites begins a switchover, and returns the primary's position.
func (m *machine) stopWrites() string {
	m.t.Helper()
	return strings.TrimSpace(m.sh(mariaDBRecipe.command(m.t, "read_only=ON")))
}

func (m *machine) replicate(primary *machine) {
	m.t.Helper()
	m.sh(strings.Replace(mariaDBRecipe.command(m.t, "change master"), "192.168.56.12", primary.Port.Addr.String(), 1))
}

func TestTheRecipeForMariaDB(t *testing.T) {
	longTest(t)
	l, n1, n2, w := mariaDBPair(t, "")
	clients := visitorsOf(l)[:2]
	promote := func(m *machine) { m.sh(promotion(t, "")) }
	catchUp := func(m, primary *machine) {
		m.awaitSuccess(fmt.Sprintf(`mariadb -Nse 'select @@gtid_current_pos' | grep -x %s`, primary.sql("select @@gtid_binlog_pos")))
	}
	// takesWrites also requires that the primary has all rows that clients have written before.
	rows := 0
	takesWrites := func(m *machine) {
		t.Helper()
		m.sh(fmt.Sprintf("test $(mariadb -Nse 'select count(*) from app.log') = %d", rows))
		allServed(t, m.Name+" takes writes", clients, insertsRow)
		m.sh("mariadb -Nse 'select server from app.log order by id desc limit 1' | grep -x " + m.Name)
		_, err := fmt.Sscan(m.sql("select count(*) from app.log"), &rows)
		require.NoError(t, err)
	}
	takesWrites(n1)

	t.Log("a switchover")
	n2.sh(promotion(t, n1.stopWrites()))
	takesWrites(n2)
	n1.replicate(n2)
	w.awaitDatabase("n2")

	t.Log("a failover")
	catchUp(n1, n2)
	n2.losePower()
	promote(n1)
	takesWrites(n1)

	t.Log("the old primary returns read-only, without replication")
	n2.startMariaDB("")
	err := n2.Port.Replug()
	require.NoError(t, err)
	n2.startAgent()
	w.awaitDatabase("n1", warning.Barred)
	n2.awaitChecks()
	w.awaitDatabase("n1", warning.Barred)

	t.Log("its replication has a wrong password")
	n2.sh(strings.NewReplacer("secret", "wrong", n2.Port.Addr.String(), n1.Port.Addr.String()).Replace(mariaDBRecipe.command(t, "change master")))
	n2.awaitChecks()
	w.awaitDatabase("n1", warning.Barred)

	t.Log("it is promoted with its stale data")
	n1.stopServer()
	n2.sh("tail -n 1 /usr/local/sbin/db-promote | sh")
	w.awaitDatabase("", warning.SecondPrimary, warning.CannotServe, warning.NoReadyNode)
	err = insertsRow(clients[0])
	require.Error(t, err, "a client has written to the stale copy")

	t.Log("as a replica, it can take over again")
	n2.stopWrites()
	n1.startMariaDB("")
	promote(n1)
	n2.replicate(n1)
	w.awaitDatabase("n1")
	takesWrites(n1)
	catchUp(n2, n1)
	n1.signal(syscall.SIGKILL)
	promote(n2)
	takesWrites(n2)
}

const galeraConfig = `wsrep_on=ON
wsrep_provider=/usr/lib/galera/libgalera_smm.so
wsrep_provider_options="gcache.size=8M"
wsrep_cluster_address=gcomm://192.168.56.11,192.168.56.12,192.168.56.13
binlog_format=row
wsrep_node_address=`

func TestTheRecipeForGalera(t *testing.T) {
	longTest(t)
	l, n1, n2, n3 := threeMachines(t, "mariadbd", "nft")
	all, clients := []*machine{n1, n2, n3}, visitorsOf(l)
	for _, m := range all {
		m.installMariaDB(galeraConfig + m.Port.Addr.String() + "\n")
	}
	n1.startMariaDB("--wsrep-new-cluster")
	n1.sql(appSchema)
	n2.startMariaDB("")
	n3.startMariaDB("")
	recipeSection("databases.md#Galera").install(t, "services:", all...)
	startByFiles(all...)
	awaitShares(t, "at the start", all...)
	allServed(t, "at the start", clients, insertsRow)

	t.Log("n3 loses the primary component, while a pool has a connection to it")
	pool := visitorOf(t, n3, "db", l.Clients[0])
	err := pool.with("tcp", 3306, func(conn net.Conn) error {
		require.NoError(t, errors.Join(mysqlLogIn(conn), mysqlInsert(conn)))
		n3.sh("mariadb -Nse 'select server from app.log order by id desc limit 1' | grep -x n3")
		n3.sh("nft 'table ip cut { chain in { type filter hook input priority 0; tcp dport 4567 drop; tcp sport 4567 drop; }; }'")
		n3.awaitSuccess(`mariadb -Nse "show status like 'wsrep_cluster_status'" | grep non-Primary`)
		allServed(t, "n3 is not primary", clients, insertsRow)
		awaitShares(t, "n3 is not primary", n1, n2)
		return errors.Join(conn.SetDeadline(time.Now().Add(formLimit)), mysqlInsert(conn))
	})
	if !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
		t.Errorf("the pool's connection is not reset: %v", err)
	}
	n3.sh("nft delete table ip cut")
	awaitShares(t, "n3 has rejoined", all...)
	allServed(t, "n3 has rejoined", append(clients, pool), insertsRow)

	n2.sql("set global wsrep_desync=on")
	awaitShares(t, "n2 has the state of a donor", n1, n3)
	n2.sql("set global wsrep_desync=off")
	awaitShares(t, "n2 is synced", all...)

	n1.losePower()
	allServed(t, "power loss", clients, insertsRow)
}

// visitorOf returns a client that a machine serves in a service.
func visitorOf(t *testing.T, m *machine, service string, host *lab.Client) (found visitor) {
	t.Helper()
	lab.Eventually(t, formLimit, m.Name+" has a client", func() error {
		for _, from := range host.SourceList(visitors) {
			which, err := m.API.Which(t.Context(), service, from.String(), "")
			if err == nil && which.Node == m.Name {
				found = visitor{host, from, serviceAddr}
				return nil
			}
		}
		return errors.New("all clients are on other nodes")
	})
	return found
}

// Redis tells its role while it loads its data, and refuses clients meanwhile. TestTheRecipeForSentinel in e2e/machines
// follows the whole recipe.
func TestTheRecipeForSentinelWaitsForTheData(t *testing.T) {
	longTest(t)
	const page = recipeSection("databases.md#Redis with Sentinel")
	_, n1, n2, n3 := threeMachines(t, "redis-server")
	user := regexp.MustCompile(`(?m)^user check .*\n`).FindString(guide.Read(t, page.path()))
	for _, m := range []*machine{n1, n2, n3} {
		m.write("/run/redis.conf", user+"dir /run\nprotected-mode no\nrdbcompression no\nloading-process-events-interval-bytes 1024\n")
	}
	n1.serve("redis-server /run/redis.conf", 6379)
	n1.sh(`redis-cli -e eval "for i = 1, 10000 do redis.call('set', i, string.rep('x', 1024)) end" 0`)
	n1.stopServer()
	n1.serve("redis-server /run/redis.conf --key-load-delay 50000", 6379) // 500 s for all keys
	page.install(t, "services:", n1, n2, n3)
	startByFiles(n1, n2, n3)
	awaitStatus(t, n1.Node, "n1 fails its check while it loads", func(s api.Status) error {
		loads := func(n api.ShareStatus) bool { return n.Name == "n1" && strings.Contains(n.Unfit, "LOADING") }
		waits := len(s.Services) == 1 && s.Services[0].ActiveNode == "" && slices.ContainsFunc(s.Services[0].Nodes, loads)
		if !waits {
			return fmt.Errorf("services %+v", s.Services)
		}
		return nil
	})
	n1.sh("redis-cli -e config set key-load-delay 0")
	n2.awaitSuccess("timeout 2 redis-cli -h " + serviceAddr.String() + " dbsize | grep -x 10000")

	t.Log("the checks show a replica, and the virtual IP follows a failover in the order of Sentinel")
	for _, m := range []*machine{n2, n3} {
		m.serve("redis-server /run/redis.conf --replicaof "+n1.Port.Addr.String()+" 6379", 6379)
		m.awaitSuccess("redis-cli dbsize | grep -x 10000")
	}
	n3.awaitDatabase("n1")
	n2.sh("redis-cli -e replicaof no one")
	for _, m := range []*machine{n3, n1} {
		m.sh("redis-cli -e replicaof " + n2.Port.Addr.String() + " 6379")
	}
	n3.awaitDatabase("n2")
}
