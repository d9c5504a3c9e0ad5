//go:build machines

package machines

import (
	_ "embed"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
)

// These are the recipes with one active node. TestRecipes in e2e has the others.

// recipeLab has two nodes and a witness, which is also their client.
func recipeLab(t *testing.T) (l *Lab, r *pageRunner, n1, n2, w *Machine) {
	t.Helper()
	l = Start(t, Options{Nodes: 3})
	n1, n2, w = l.Nodes[0], l.Nodes[1], l.Nodes[2]
	return l, &pageRunner{t: t, machines: map[string]*Machine{"n1": n1, "n2": n2, "w": w}, each: l.Nodes[:2]}, n1, n2, w
}

// awaitActive waits until a node is active in a cluster of three voters without a warning.
func awaitActive(m *Machine) {
	m.t().Helper()
	m.AwaitStatus("it is active, and all is well", func(s api.Status) error {
		voters := 0
		for _, n := range s.Nodes {
			if n.Voter && n.Alive {
				voters++
			}
		}
		if voters < 3 || len(s.Warnings) > 0 || len(s.Services) != 1 || s.Services[0].ActiveNode != m.Name {
			return fmt.Errorf("%d voters, warnings %q, services %+v", voters, s.Warnings, s.Services)
		}
		return nil
	})
}

func shareKey(l *Lab) {
	l.Nodes[0].Run("earshot keygen")
	for _, m := range l.Nodes[1:] {
		m.write("/etc/earshot/key", l.Nodes[0].Read("/etc/earshot/key"), 0o600)
	}
}

// The recipes leave the set-up of a database to its own manual.
var (
	//go:embed testdata/patroni.sh
	patroniSetup string
	//go:embed testdata/sentinel.sh
	sentinelSetup string
)

func runScript(m *Machine, script string) {
	m.t().Helper()
	m.Write(home+"/setup.sh", script)
	m.Run("sh -e " + home + "/setup.sh")
}

// installPostgreSQL sets up a primary with the database app, and a streaming standby.
func installPostgreSQL(primary, standby *Machine) {
	primary.t().Helper()
	for _, m := range []*Machine{primary, standby} {
		m.Run("apt-get install -y postgresql")
		m.Run("pg_conftool set listen_addresses '*'")
		m.Run(`printf 'host %s samenet scram-sha-256\n' 'app app' 'replication copier' | tee -a /etc/postgresql/*/main/pg_hba.conf`)
	}
	primary.Run(`sudo -u postgres psql -c "create user app password 'secret'" -c 'create database app owner app'`)
	primary.Run(`sudo -u postgres psql -c "create user copier replication password 'secret'"`)
	primary.Run("systemctl restart postgresql")
	rebuildStandby(primary, standby)
}

func rebuildStandby(primary, standby *Machine) {
	primary.t().Helper()
	standby.Run("systemctl stop 'postgresql@*'")
	standby.Run(`sudo -u postgres sh -c 'cd ~/*/main && rm -r ./* && pg_basebackup -R -c fast -D . -d "host=` + primary.Addr + ` user=copier password=secret"'`)
	standby.Run("systemctl restart postgresql")
}

func TestTheRecipeForPostgreSQL(t *testing.T) {
	t.Parallel()
	l, r, n1, n2, w := recipeLab(t)
	aptInstall(w, "postgresql-client-common 'postgresql-client-[0-9]*'")
	query := func(host, sql string) string {
		return "psql 'host=" + host + " user=app password=secret connect_timeout=2' -qAtc '" + sql + "'"
	}
	const count = "select count(*) from log"
	nobodyServes := func() {
		t.Helper()
		for began := time.Now(); time.Since(began) < 10*time.Second; l.Lasts(pause) { // longer than a failover
			out, err := w.Try(query(VIP, count))
			require.Error(t, err, "a client is served, and counts these rows: %s", out)
		}
	}
	r.manualSteps = map[string]func(){
		"n2 replicates from n1": func() { installPostgreSQL(n1, n2) },
		"n1 replicates from n2": func() { rebuildStandby(n2, n1) },
		"all have the key":      func() { shareKey(l) },
		"n1 takes writes, and loses power": func() {
			awaitActive(n1)
			w.Await(query(VIP, "create table log as select 1 as n"))
			n2.Await(query(VIP, "insert into log values (2)")) // a standby's own programs reach the primary
			w.Await(query(n2.Addr, count) + " | grep -x 2")
			n1.Run("kill -STOP $(psql -d postgres -Atc 'select pid from pg_stat_replication')")
			w.Run(query(VIP, "insert into log values (-1)"))
			n1.CutPower()
			n2.Await("earshot status | grep 'n1 is down'")
			nobodyServes()
		},
		"n2 takes writes, and n1 returns": func() {
			w.Await(query(VIP, "insert into log select generate_series(101, 200)"))
			n2.CutPower()
			bootAndRecoverSlowly(n1)
			w.Await(query(n1.Addr, count) + " | grep -x 3")
			nobodyServes()
			n1.Await("earshot status | tr -s '[:space:]' ' ' | grep 'n2 has the newer data'") // it wraps its lines
			n2.Boot()
			w.Await(query(VIP, count) + " | grep -x 102")
			n2.Await("earshot status | grep second_primary")

			l.Logf("the new primary's server stops beside the old one")
			n2.Run("systemctl stop 'postgresql@*'")
			n2.Await("! ip address | grep " + VIP + " && earshot status | grep OUTAGE")
			nobodyServes()
			n2.Run("systemctl restart postgresql")
			w.Await(query(VIP, count) + " | grep -x 102")
		},
		"it lists the row that n2 never got": func() {
			timelines := strings.Contains(r.printed, "00000001\n00000002\n")
			onlyTheRow := strings.Count(r.last, "\n") == 1 && strings.Contains(r.last, "(-1)")
			if !timelines || !onlyTheRow {
				t.Errorf("the commands print\n%s", r.printed)
			}
		},
	}
	r.follow("databases.md#PostgreSQL with a standby")

	l.Logf("as a standby, the old primary can take over again")
	awaitActive(n2) // the status warns while n1 is barred
	n2.CutPower()
	n1.Run("sudo -u postgres psql -c 'select pg_promote()'")
	w.Await(query(VIP, count) + " | grep -x 102")
}

// bootAndRecoverSlowly holds up PostgreSQL's crash recovery as a slow disk would: a file that it reads is a pipe.
func bootAndRecoverSlowly(m *Machine) {
	m.t().Helper()
	const there = "set -e; cd /var/lib/postgresql/*/main/pg_logical; file=replorigin_checkpoint; "
	_, err := m.onDisk("sh", "-c", there+"mv $file kept; mkfifo -m 666 $file")
	m.must(err)
	m.PowerOn()
	m.Await("psql -d postgres -c '' 2>&1 | grep 'is starting up'")
	m.Await("earshot status | grep 'n2 is down'")
	m.lab.Lasts(5 * time.Second)
	m.Run(there + "exec 3>$file; mv kept $file; cat $file >&3")
}

func TestTheRecipeForSentinel(t *testing.T) {
	t.Parallel()
	l, r, n1, n2, n3 := recipeLab(t)
	r.each = l.Nodes
	const (
		cli      = "REDISCLI_AUTH=secret timeout 3 redis-cli "
		sentinel = cli + "-p 26379 sentinel "
	)
	writes := 0
	servedBy := func(m *Machine) {
		t.Helper()
		id := strings.TrimSpace(m.Await(cli + "info server | grep run_id"))
		n3.Await(cli + "-h " + VIP + " info server | grep " + id)
		writes++
		n3.Await(fmt.Sprintf("%s -h %s set key%d x | grep OK", cli, VIP, writes))
		n3.Run(fmt.Sprintf("%s -h %s dbsize | grep -x %d", cli, VIP, writes))
	}
	settled := func(primary *Machine) {
		t.Helper()
		for _, m := range l.Nodes {
			m.Await(fmt.Sprintf("%s dbsize | grep -x %d", cli, writes))
			m.Await(sentinel + "replicas db | grep -cx ok | grep -x 2")
			m.Await(sentinel + "replicas db | grep -A1 slave-priority | grep -x 200")
			m.Await(sentinel + "ckquorum db | grep 'OK 3'")
		}
		awaitActive(primary)
	}
	follows := func(old, next *Machine) {
		t.Helper()
		old.Await(cli + "-r -1 -i 0.02 role | grep -m 1 -x slave")
		steppedDown := time.Now()
		servedBy(next)
		l.Logf("%s takes writes %v after %s has stepped down", next.Name, time.Since(steppedDown), old.Name)
		settled(next)
	}
	r.manualSteps = map[string]func(){
		"Redis and Sentinel run": func() {
			for _, m := range l.Nodes {
				m.Run("apt-get install -y redis-server redis-sentinel")
			}
			for _, m := range l.Nodes {
				m.Append("/etc/redis/redis.conf", documentedBlock(t, "databases.md", "user check on"))
				runScript(m, sentinelSetup)
			}
		},
		"all have the key": func() { shareKey(l) },
		"n1 takes writes": func() {
			n3.Run(cli + "config set replica-priority 200") // it is the client, so Sentinel shall choose the others
			servedBy(n1)
			settled(n1)
		},
		"n2 takes over": func() {
			n3.Await(cli + "-h " + VIP + " set key1 x | grep NOREPLICAS")
			follows(n1, n2)
		},
	}
	r.follow("databases.md#Redis with Sentinel")
	n1.Run("grep -x key2 /root/keys.12 && redis-check-rdb /root/saved.rdb")

	l.Logf("and back")
	n1.Run(sentinel + "failover db | grep OK")
	follows(n2, n1)

	l.Logf("the primary loses power, and returns")
	n1.CutPower()
	servedBy(n2)
	n1.Boot()
	settled(n2)
	servedBy(n2)
}

func TestTheRecipeForRedis(t *testing.T) {
	t.Parallel()
	l, r, n1, n2, w := recipeLab(t)
	aptInstall(w, "redis-tools")
	r.follow("active-one.md#Redis on one node at a time")
	const cli = "timeout 3 redis-cli --no-auth-warning -a secret "
	servedBy := func(active *Machine) {
		t.Helper()
		id := strings.TrimSpace(active.Await(cli + "info server | grep run_id"))
		w.Await(cli + "-h " + VIP + " info server | grep " + id)
		for _, m := range r.each {
			if _, err := m.Try("pidof redis-server"); m != active && err == nil {
				t.Errorf("Redis runs on %s, too", m.Name)
			}
		}
	}
	awaitActive(n1)
	servedBy(n1)
	l.Step("a restart of the agent keeps the data", func(*testing.T) {
		w.Run(cli + "-h " + VIP + " set key kept")
		n1.Run("systemctl restart earshot")
		awaitActive(n1)
		w.Await(cli + "-h " + VIP + " get key | grep kept")
	})
	l.Step("a move", func(*testing.T) {
		n1.Run("earshot move cache n2 && earshot move --unpin cache")
		servedBy(n2)
	})
	l.Step("a stop of the agent", func(*testing.T) {
		n2.Run("systemctl stop earshot")
		servedBy(n1)
		n2.Run("systemctl start earshot")
		awaitActive(n1)
	})
	l.Step("a reboot", func(*testing.T) {
		n1.Reboot()
		servedBy(n2)
		awaitActive(n2)
	})
	l.Step("Redis dies for good", func(t *testing.T) {
		n2.Run("echo nonsense >>/etc/redis/redis.conf; kill -9 $(systemctl show -P MainPID redis-server)")
		began := time.Now()
		w.Await(cli + "-h " + VIP + " ping | grep PONG")
		t.Logf("served again after %v", time.Since(began))
		n2.Run("sed -i '$d' /etc/redis/redis.conf; systemctl reset-failed; earshot in")
		awaitActive(n1)
	})
	l.Step("a power loss", func(*testing.T) {
		n1.CutPower()
		servedBy(n2)
	})
	for _, m := range r.each {
		setupLacks(t, m.Journal("--unit=earshot"), "hook_failed")
	}
}

const floatingIP = "203.0.113.10"

// fakeProvider is a router with an API. It sends the floating IP to the machine that has last asked for it.
type fakeProvider struct {
	*lab.Router
	refused atomic.Value // the name of a machine whose requests fail
}

func startFakeProvider(t *testing.T, l *Lab, nodes []*Machine) *fakeProvider {
	t.Helper()
	router, err := l.Wire.AddRouter(1500)
	require.NoError(l.t, err)
	ip := func(n *lab.Namespace, args ...string) error {
		r, err := n.Run(t.Context(), lab.Command{Path: "ip", Args: args})
		if err == nil && r.Code != 0 {
			err = fmt.Errorf("ip %s: %s", args, r.Stderr)
		}
		return err
	}
	require.NoError(l.t, ip(l.Wire.Clients[0].Namespace, "address", "del", router.Port.Addr.String()+"/24", "dev", Device)) // one of its sources
	p := &fakeProvider{Router: router}
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		for _, m := range nodes {
			if r.FormValue("server") == m.Name && p.refused.Load() != m.Name &&
				r.URL.Path == "/floating-ips/"+floatingIP && r.Header.Get("Authorization") == "Bearer secret" &&
				ip(router.Namespace, "route", "replace", floatingIP, "via", m.Addr) == nil {
				return
			}
		}
		w.WriteHeader(http.StatusForbidden)
	}))
	require.NoError(l.t, server.Listener.Close())
	server.Listener, err = router.Listen("tcp", ":443")
	require.NoError(l.t, err)
	server.StartTLS()
	t.Cleanup(server.Close)
	for _, m := range nodes {
		m.Append("/etc/hosts", router.Port.Addr.String()+" api.example.com\n")
		m.Write("/etc/ssl/certs/ca-certificates.crt", string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})))
		m.write("/etc/earshot/token", "Authorization: Bearer secret\n", 0o600)
		m.Run("ip route add 10.0.0.0/8 via " + router.Port.Addr.String())
	}
	return p
}

func TestTheRecipeForAFloatingIP(t *testing.T) {
	t.Parallel()
	l, r, n1, n2, _ := recipeLab(t)
	p := startFakeProvider(t, l, r.each)
	r.follow("active-one.md#A floating IP")
	client := http.Client{Timeout: timeout, Transport: &http.Transport{DialContext: p.Far.Dial, DisableKeepAlives: true}}
	servedBy := func(m *Machine) {
		t.Helper()
		l.Eventually(m.Name+" serves a client behind the router", func() error {
			answer, err := client.Get("http://" + floatingIP)
			if err != nil {
				return err
			}
			defer answer.Body.Close()
			if page, err := io.ReadAll(answer.Body); string(page) != m.Name+"\n" {
				return fmt.Errorf("the page is %q: %w", page, err)
			}
			return nil
		})
	}
	awaitActive(n1)
	servedBy(n1)
	l.Step("the provider refuses n2", func(*testing.T) {
		p.refused.Store(n2.Name)
		_, _ = n1.Try("earshot move web n2") // it may report the failure
		n2.Await("earshot status | grep on_role")
		servedBy(n1)
		p.refused.Store("")
	})
	l.Step("a move", func(*testing.T) {
		n1.Run("earshot in n2")
		servedBy(n2)
	})
	l.Step("a power loss", func(*testing.T) {
		awaitActive(n2)
		n2.CutPower()
		servedBy(n1)
	})
}

func TestTheRecipeForAPair(t *testing.T) {
	t.Parallel()
	l, r, n1, n2, client := recipeLab(t)
	r.follow("active-one.md#An active/passive pair")
	servedBy := func(m *Machine) { client.Await("curl -sm 1 http://" + VIP + " | grep -x " + m.Name) }
	healthy := func() {
		for _, m := range r.each {
			m.Await("earshot status | grep '^healthy: 2 nodes' && earshot check")
		}
	}
	for _, turn := range [][2]*Machine{{n1, n2}, {n2, n1}} {
		healthy()
		servedBy(turn[0])
		turn[0].CutPower()
		servedBy(turn[1])
		turn[0].Boot()
	}
	l.Step("a hook is added later, and the agent is stopped", func(t *testing.T) {
		healthy()
		const ordered = "systemctl show -P After earshot | grep nginx"
		n1.Await(ordered)
		n1.Run("earshot service set web role_by=hook --yes")
		for _, m := range r.each {
			m.write("/usr/local/sbin/role", "#!/bin/sh\ncase $EARSHOT_ROLE in active) systemctl start nginx;; *) systemctl stop nginx; esac\n", 0o755)
			m.Run("echo 'hooks: {on_role: /usr/local/sbin/role}' >>/etc/earshot/earshot.yaml && earshot reload")
			m.Await("! " + ordered)
		}
		n2.Await("! pidof nginx")
		healthy()
		began := time.Now()
		n1.Run("systemctl stop earshot && ! pidof nginx")
		t.Logf("the stop takes %v", time.Since(began))
		servedBy(n2)
	})
}

func TestTheRecipeForPatroni(t *testing.T) {
	t.Parallel()
	l, r, _, _, n3 := recipeLab(t)
	r.each, r.machines["n3"] = l.Nodes, n3
	const ctl = "patronictl -c /etc/patroni/config.yml "
	member := func(role string) *Machine {
		return r.machines[strings.TrimSpace(n3.Await("curl -s localhost:8008/cluster | grep -o 'n[1-3]., .role.: ."+role+"' | grep -o '^n.'"))]
	}
	r.manualSteps = map[string]func(){"Patroni has a primary and two replicas": func() {
		for _, m := range l.Nodes {
			m.Run("apt-get install -y postgresql etcd-server python3-etcd patroni")
		}
		for _, m := range l.Nodes {
			runScript(m, patroniSetup)
		}
		for _, m := range l.Nodes {
			m.Await("curl -f localhost:8008/health")
		}
	}}
	r.follow("databases.md#Patroni")
	query := func(host, sql string) string {
		return "psql 'host=" + host + " user=postgres password=secret connect_timeout=2' -qAtc '" + sql + "'"
	}
	healthy := func(primary *Machine) {
		n3.Await("earshot status | grep '^healthy: 3 nodes' && earshot status | grep '^" + primary.Name + " *active'")
	}
	healthy(member("leader"))
	n3.Await(query(VIP, "create table log (n int)"))
	l.Step("Patroni restarts in its pause mode", func(t *testing.T) {
		primary, client := member("leader"), member("sync_standby")
		const sessions = "select count(*) from pg_stat_activity where query = $$select pg_sleep(1000)$$"
		client.Run("for i in $(seq 10); do systemd-run --unit=session$i " + query(VIP, "select pg_sleep(1000)") + "; done")
		primary.Await(query(VIP, sessions) + " | grep -x 10")
		primary.Run(ctl + "pause --wait && systemctl stop patroni && sleep 2 && systemctl start patroni")
		primary.Await("curl -f localhost:8008/primary")
		primary.Run(ctl + "resume --wait")
		healthy(primary)
		require.Equal(t, strings.Repeat("active\n", 10), client.Run("systemctl is-active $(seq -f session%g 10) || true"), "the connections")
		client.Run("systemctl stop 'session*'")
	})
	for range 3 { // of three nodes, so at least one switchover goes back to a former primary
		old, next := member("leader"), member("sync_standby")
		old.Run("! earshot out && " + query(VIP, "insert into log values (1)"))
		next.Write("/root/lag.py", promotionLag)
		l.Logf("the address follows the promotion after %s", next.Run(ctl+"switchover --force --candidate "+next.Name+" >/dev/null & python3 /root/lag.py; wait"))
		healthy(next)
		old.Await(query(VIP, "select pg_is_in_recovery()") + " | grep -x f")
	}
	primary, replica := member("leader"), member("sync_standby")
	primary.AwaitStatus("only the replicas share their address", func(s api.Status) error {
		for _, n := range s.Services[1].Nodes {
			if (n.Own == "") != (n.Name == primary.Name) {
				return fmt.Errorf("%+v", n)
			}
		}
		return nil
	})
	replica.Await(query("192.168.56.21", "select pg_is_in_recovery()") + " | grep -x t")
	primary.Run("kill -STOP $(systemctl show -P MainPID patroni)") // its database goes on as a primary
	primary.Await("! ip address | grep " + VIP + "/")
	primary.CutPower()
	replica.Await(query(VIP, "insert into log values (1) returning (select sum(n) from log)") + " | grep -x 3")
}

// promotionLag prints the time from Patroni's first answer as the primary until this machine has the virtual IP.
const promotionLag = `import socket, time, urllib.request
def until(attempt):
    for _ in range(1500):
        try:
            attempt()
            return time.time()
        except OSError:
            time.sleep(0.02)
promoted = until(lambda: urllib.request.urlopen("http://127.0.0.1:8008/primary").read())
print("%.2f s" % (until(lambda: socket.socket().bind(("` + VIP + `", 0))) - promoted))
`
