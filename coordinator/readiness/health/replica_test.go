package health

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	patroniReplica = `{"state": "running", "role": "replica", "server_version": 150008, "xlog": {"paused": false}, "timeline": 2}`
	psqlFatal      = `psql: error: connection to server on socket "/var/run/postgresql/.s.PGSQL.5432" failed: FATAL:  `
)

func TestWhichTextsNameAReplica(t *testing.T) {
	for want, texts := range map[bool][]string{
		true: {
			"replica\n", "SECONDARY", "Mode: follower\n", "replica of n2", "standby (lag 3 s)", "CRITICAL: db1 is a hot standby",
			"Percona XtraDB Cluster Node is read-only.\r\n",
			"slave\n192.0.2.11\n6379\nconnected\n1442\n",
			"slave\nmaster\n6379\nconnect\n-1\n",
			"1) \"slave\"\n2) \"192.0.2.11\"\n",
			"Warning: Using a password with '-a' or '-u' option on the command line interface may not be safe.\nslave\n",
			"loading:0\r\n# Replication\r\nrole:slave\r\nmaster_link_status:down\r\nmaster_failover_state:no-failover\r\n# Errorstats\r\n",
			patroniReplica,
		},
		false: {
			"", "null", "t\n", "0\n", "not a primary", "it is not a replica", "replica is down", "standby, starting up", "read_only\n0\n",
			"cannot tell whether it is a replica", "db-replica", "replica.example.org", "replica:5432 - no response",
			"master\n1442\nreplica\n6379\n1442\n",
			"# Replication\r\nrole:master\r\nconnected_slaves:1\r\nslave0:ip=192.0.2.12,port=6379,state=online\r\n",
			"loading:1\r\nrole:slave\r\n",
			"LOADING Redis is loading the dataset in memory\n", "NOAUTH Authentication required.\n",
			"MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.\n",
			"Could not connect to Redis at replica:6379: Connection refused\nreplica\n",
			psqlFatal + "the database system is not accepting connections\nDETAIL:  Hot standby mode is disabled.\n",
			psqlFatal + "the database system is starting up\nstandby\n",
			psqlFatal + `role "replica" does not exist`,
			"sh: 1: cannot create /x: Read-only file system",
			`{"state": "starting", "role": "replica"}`, `{"state": "stopped", "role": "replica"}`, `{"state": "unknown", "role": "replica"}`,
			`{"state": "running", "role": "master", "replication": [{"usename": "replica", "state": "streaming"}]}`,
		},
	} {
		for _, text := range texts {
			assert.Equal(t, want, saysReplica(wrongAnswer{text: text}), "whether %q shows a replica", text)
		}
	}
}

func TestWhichValuesShowAReplica(t *testing.T) {
	for _, tt := range []struct {
		expect, text string
		want         bool
	}{
		{expect: "/^f/", text: "t\n", want: true},
		{expect: "true", text: "false\n", want: true},
		{expect: " f", text: " pg_is_in_recovery \n-------------------\n t\n(1 row)\n\n", want: true},
		{expect: "| f", text: "-[ RECORD 1 ]-----+--\npg_is_in_recovery | t\n\n", want: true},
		{expect: "0", text: "mysql: [Warning] Using a password on the command line interface can be insecure.\n@@read_only\n1\n", want: true},
		{expect: "0", text: "+-------------+\n| @@read_only |\n+-------------+\n|           1 |\n+-------------+\n", want: true},
		{expect: "OFF", text: "Variable_name\tValue\nread_only\tON\n", want: true},
		{expect: "OFF", text: "*************************** 1. row ***************************\nVariable_name: read_only\n        Value: ON\n", want: true},
		{expect: "Value: OFF", text: "*************************** 1. row ***************************\nVariable_name: read_only\n        Value: ON\n", want: true},
		{expect: "OFF", text: "*************************** 1. row ***************************\nVariable_name: log_bin\n        Value: ON\n", want: false},
		{expect: "/^f/", text: "WARNING:  database \"postgres\" has a collation version mismatch\nf\n", want: false},
		{expect: "/^f/", text: "\n", want: false},
		{expect: "/^0/", text: "17\n", want: false},
		{expect: "/^master/", text: "connected_slaves:1\r\n", want: false},
		{expect: "/^1/", text: "ERROR 1040 (HY000): Too many connections\n0\n", want: false},
	} {
		expect, _ := parseExpect(tt.expect)
		answer := expect.inAnswer([]byte(tt.text), "it")
		if answer == nil || saysReplica(answer) != tt.want {
			t.Errorf("%q: %v, want a replica: %v", tt.text, answer, tt.want)
		}
	}
}

func TestEachKindOfCheckThatCanTellAReplica(t *testing.T) {
	page := func(status int, body string) string {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.WriteHeader(status)
			if r.Method == http.MethodGet {
				fmt.Fprint(w, body)
			}
		}))
		t.Cleanup(server.Close)
		return server.URL
	}
	sh := func(script, expect string) Spec {
		return Spec{Kind: kindExec, Command: []string{"sh", "-c", script}, Expect: expect}
	}
	file := filepath.Join(t.TempDir(), "role")
	require.NoError(t, os.WriteFile(file, []byte("standby\n"), 0o600))
	for want, specs := range map[bool][]Spec{
		true: {
			{Kind: kindHTTP, Target: page(503, patroniReplica)},
			{Kind: kindHTTP, Target: page(503, patroniReplica), Method: "HEAD"},
			{Kind: kindHTTP, Target: page(503, patroniReplica), Method: "OPTIONS"},
			{Kind: kindHTTP, Target: page(200, patroniReplica), Expect: "primary"},
			{Kind: kindHTTP, Target: page(206, ""), Status: "200"},
			sh("echo replica; exit 1", ""), sh("echo t", "f"),
			{Kind: kindFile, Target: file, Expect: "primary"},
			{Kind: kindFile, Target: file + ".missing"},
		},
		false: {
			{Kind: kindHTTP, Target: page(503, "")},
			{Kind: kindHTTP, Target: page(503, "0"), Method: "HEAD"},
			sh("exit 1", ""), sh("echo 0; exit 1", "1"), sh("echo replica; kill $$", ""),
			{Kind: kindFile, Target: file + ".missing", Expect: "primary"},
			{Kind: kindProcess, Target: file + ".missing"},
		},
	} {
		for _, spec := range specs {
			c, problems := newCheck(spec, runner)
			require.Empty(t, problems)
			c.locate = func() Service { return Service{AsksRole: true} }
			answer := c.probe(t.Context())
			require.Error(t, answer, "%+v", spec)
			assert.Equal(t, want, saysReplica(answer), "%+v: whether %v shows a replica", spec, answer)
		}
	}
}

// Answers: "+" passes, "r" is a replica's, "s" starts up, "-" is refused. Verdicts: "?" unknown, "P" passes,
// "R" a replica, "p" waits for rise, "F" fails otherwise.
func TestOnlyTheLatestAttemptMakesAReplica(t *testing.T) {
	answers := map[byte]error{'r': wrongAnswer{error: errors.New("no"), text: "replica"}, 's': errors.New("starts"), '-': errNoListener}
	for _, tt := range []struct {
		asksRole      bool
		answers, want string
	}{
		{asksRole: true, answers: "srrsr-r", want: "?RRFRFR"},
		{asksRole: true, answers: "+r++s", want: "PRpPP"},
		{asksRole: true, answers: "r+s+r", want: "RpFFR"},
		{asksRole: false, answers: "r+rr", want: "?PPF"},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			c := fake(func(context.Context) error { return answers[tt.answers[time.Since(began)/time.Second]] })
			c.thresholds.grace = time.Hour
			c.locate = func() Service { return Service{AsksRole: tt.asksRole} }
			m, changes, stop := watched(map[string][]*check{"db": {c}})
			defer stop()
			got := "?"
			for i := range len(tt.answers) {
				after(time.Until(began.Add(time.Duration(i) * time.Second)))
				v := m.Verdicts()["db"]
				letter := "?PF"[v.State]
				if v.Replica && v.Alive && v.State == Failing {
					letter = 'R'
				} else if v.Reason == promoted {
					letter = 'p'
				}
				told := changes.Swap(0) > 0
				if told != (letter != got[i]) || strings.Contains(v.Reason, "replica") != v.Replica {
					t.Errorf("%s: %+v, told: %v", tt.answers[:i+1], v, told)
				}
				got += string(letter)
			}
			assert.Equal(t, tt.want, got[1:], tt.answers)
		})
	}
}

func TestOneCheckShowsAReplicaUnlessAnotherFindsItDead(t *testing.T) {
	replica := replicaVerdict(errors.New("no"))
	for other, want := range map[Verdict]bool{{}: true, {State: Passing}: true, {State: Failing, Alive: true}: true, {State: Failing}: false} {
		for _, both := range [][]Verdict{{replica, other}, {other, replica}} {
			if got := all(both); got.Replica != want || (got.Reason == replica.Reason) != want {
				t.Errorf("%+v: %+v", both, got)
			}
		}
	}
}

func TestAVerdictSaysWhetherOnlyAFileShowsTheReplica(t *testing.T) {
	type source struct{ replica, fromFile, implied bool }
	for name, tt := range map[string]struct {
		spec Spec
		want source
	}{
		"a missing flag file":  {Spec{Kind: kindFile}, source{true, true, true}},
		"a file with the role": {Spec{Kind: kindFile, Expect: "primary"}, source{true, true, false}},
		"the server":           {Spec{Kind: kindHTTP}, source{true, false, false}},
	} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			answers := []error{wrongAnswer{error: errors.New("no"), signal: true}, nil}
			c := fake(func(context.Context) error { return answers[time.Since(began)/time.Second] })
			c.locate = func() Service { return Service{AsksRole: true} }
			services := checked(map[string][]*check{"db": {c}})
			services["db"].specs = []Spec{tt.spec}
			m, _, stop := watched(nil)
			defer stop()
			m.replace(services)
			for i, want := range []source{tt.want, {}} {
				after(time.Duration(i) * time.Second)
				v := m.Verdicts()["db"]
				if got := (source{v.Replica, v.FromFile, v.Implied}); got != want {
					t.Errorf("%s, answer %d: %+v, want %+v", name, i+1, got, want)
				}
			}
		})
	}
}
