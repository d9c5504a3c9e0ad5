package importer

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

const plainIP = "primitive ip IPaddr2 params ip=10.77.0.50\n"

func TestAFileOfNoSureFormatIsSkipped(t *testing.T) {
	runCases(t, []importCase{
		{name: "beside heartbeat's", files: list("n1 IPaddr::10.77.0.50\n", ucarp), want: list(shared, "TODO: skipped f2.conf"), not: list("10.0.0.", "!")},
		{name: "before keepalived's", files: list(ucarp, instance("")), want: list(shared, "TODO: skipped f1.conf"), not: list("10.0.0.", "!")},
		{name: "a script", files: list("#!/bin/sh\nping 10.0.0.1\n", instance("")), want: list(shared, "# skipped f1.conf"), not: list("10.0.0.", "!")},
		{name: "pcs commands", files: list(plainIP, "pcs status\n"), want: list(shared, "TODO: skipped f2.conf"), not: list("!")},
		{name: "haresources by another name", files: list("n1 10.77.0.50 httpd\n"), want: list(shared, "TODO: f1.conf is read as"), not: list("!")},
		{name: "a list of hosts", files: list("10.77.0.50 www\n"), want: list("! f1.conf: no known config"), not: list("address:")},
		{name: "Pacemaker's groups", files: list(plainIP+"primitive w nginx\n", "group g ip w\n"), want: list("\n    role_by: hook"), not: list("skipped")},
		{name: "included, after another format", files: list(instance("include f3.conf"), listen("80", "mode http", ""), "unicast_src_ip 10.77.0.7\n"),
			want: list("peers: [10.77.0.7]"), not: list("!")},
		{name: "a node with the name of a key", files: list("gateway IPaddr::10.77.0.50\n"), want: list(shared), not: list("!")},
		{name: "only comments", files: list(instance(""), "# empty\n\n"), want: list(shared), not: list("!")},
		{name: "a part of HAProxy's", files: list(listen("80", "", ""), "resolvers dns\n nameserver a 10.77.0.53:53\n"), want: list(shared), not: list("!")},
		{name: "constraints", files: list(plainIP, "location never ip -inf: q\n"), want: list(shared), not: list("!")},
		{name: "one that only looks like HAProxy's", files: list("listen on 10.77.0.1\n"), want: list("read as haproxy", "keepalived, ldirectord"),
			not: list("address:")},
	})
	if config, all := result(t, "haresources", File{"interfaces", ucarp}); config != "" {
		t.Errorf("--as haresources:\n%s", all)
	}
}

func TestAnOwnAddressIsNotShared(t *testing.T) {
	const admin = "frontend admin\n mode http\n bind 10.77.0.7:8080\n"
	runCases(t, []importCase{
		{name: "the cluster does not move it", files: list(instance(""), admin), want: list(shared, "may be a machine's own"), not: list("\n    address: 10.77.0.7")},
		{name: "nothing tells", files: list(admin), want: list("TODO: if a machine has this address as its own")},
		{name: "the cluster moves it", files: list(instance(""), listen("80", "mode http", "")), want: list(shared), not: list("as its own", "machine's own")},
		{name: "a director's", files: list(instance("unicast_src_ip 10.77.0.7") + virtual("80", "", "") + "virtual_server 10.77.0.7 80 {\n}\n"),
			want: list(shared, "! f1.conf"), not: list("address: 10.77.0.7")},
	})
}

func TestABannedNodeDoesNotServe(t *testing.T) {
	const nodes = "node 1: N1\nnode $id=\"2\" n2 attributes standby=off\nnode q:member\n"
	const cib = `<cib><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/><node id="3" uname="q"/></nodes>
		<primitive id="ip" type="IPaddr2"><instance_attributes><nvpair name="ip" value="10.77.0.50"/></instance_attributes></primitive>
		<constraints>BAN</constraints></cib>`
	two, none, todo := list("\n    nodes: [n1, n2]\n"), list("\n    nodes:"), list("TODO: Pacemaker may keep it off")
	runCases(t, []importCase{
		{name: "the address", files: list(nodes + plainIP + "location never ip -inf: q\n"), want: two, not: list("preferred node")},
		{name: "a clone", files: list(nodes + clonedIP + "location cli-ban ips role=Started -INFINITY: q\n"), want: two},
		{name: "its server", files: list(nodes + plainIP + "primitive w nginx\ngroup g ip w\nlocation never w -inf: q\n"), want: two},
		{name: "before HAProxy", files: list(nodes+plainIP+"location never ip -inf: q\n", listen("80", "mode http", "")), want: two},
		{name: "XML", files: list(strings.Replace(cib, "BAN", `<rsc_location id="x" rsc="ip" node="q" score="-INFINITY"/>`, 1)), want: two},
		{name: "another resource", files: list(nodes + plainIP + "primitive f stonith:ipmi\nlocation never f -inf: q\n"), want: list(shared), not: none},
		{name: "a preference", files: list(nodes + plainIP + "location rather ip 100: n1\n"), want: list("preferred node"), not: none},
		{name: "a director", files: list(nodes+plainIP+"location never ip -inf: q\n", director("80", "")), want: list(shared), not: none},
		{name: "unknown nodes", files: list(plainIP + "location never ip -inf: q\n"), want: todo, not: none},
		{name: "a rule", files: list(nodes + plainIP + "location never ip rule -inf: #uname eq q\n"), want: todo, not: none},
		{name: "a rule in XML", files: list(strings.Replace(cib, "BAN", `<rsc_location id="x" rsc="ip"><rule score="-INFINITY"/></rsc_location>`, 1)), want: todo,
			not: none},
	})
}

func TestTheOldWriterIsTheActiveNode(t *testing.T) {
	const one, standby = "\n    active: one\n", "TODO: this server was a standby. Write weight: 0 into its node's file\n    #   f1.conf:3  10.77.0.2\n"
	const first = "virtual=10.77.0.50:3306\n\treal=10.77.0.1 gate 65535\n"
	runCases(t, []importCase{
		{name: "weights", files: list(first + "\treal=10.77.0.2 gate 1\n"), want: list(one, standby), not: list("shares")},
		{name: "weight 0", files: list(first + "\treal=10.77.0.2 gate 0\n"), want: list(one, standby), not: list("shares")},
		{name: "a fallback server", files: list(first + "\tfallback=10.77.0.2:3306\n"), want: list(one, "was a standby", "peers: [10.77.0.1, 10.77.0.2]"),
			not: list("fallback: refuse")},
		{name: "a sorry server", files: list("virtual_server 10.77.0.50 3306 {\n real_server 10.77.0.1 3306 {}\n sorry_server 10.77.0.2 3306\n}\n"),
			want: list(one, standby)},
		{name: "HAProxy's backup", files: list(listen("3306", "", "check") + " server c 10.77.0.3:3306 check backup\n"), want: list(shared), not: list(one)},
		{name: "HAProxy's only server and its backup", files: list("listen p\n bind 10.77.0.50:3306\n server a 10.77.0.1\n server b 10.77.0.2 backup\n"), want: list(one),
			not: list("all get clients")},
		{name: "HAProxy's first server", files: list(listen("5432", "balance first", "check")), want: list(one)},
		{name: "Pacemaker goes on", files: list(plainIP + "primitive db pgsql\nprimitive w nginx\ngroup g ip db w\n"),
			want: list("role_by: database", "keep Pacemaker running"), not: list("\n    check:", "disable --now pacemaker")},
		{name: "a check of the address", files: list(plainIP + "primitive w apache params statusurl=http://10.77.0.50/up\ngroup g ip w\n"),
			want: list(one, `{http: "http://127.0.0.1/up"}`)},
	})
}

func TestProgramsOnAServerReachAnotherOne(t *testing.T) {
	redirect := list("\n    local_clients: redirect")
	runCases(t, []importCase{
		{name: "HAProxy sent them there", files: list(instance(""), strings.Replace(listen("6443", "", "check"), "10.77.0.50", "*", 1)), want: redirect},
		{name: "without a check it did not", files: list(listen("6443", "", "")), want: list(shared), not: redirect},
	})
}

func TestNotesAdviseValuesThatWork(t *testing.T) {
	runCases(t, []importCase{
		{name: "weights", files: list("virtual=10.77.0.50:80\n\treal=10.77.0.1 gate 6000\n\treal=10.77.0.2 gate 600\n"),
			want: list("weight: 1000 into", "weight: 100 into")},
		{name: "several long checks", files: list(virtual("80", "", "TCP_CHECK {\n}\nHTTP_GET {\n url {\n path /SERVER/"+strings.Repeat("a", 200)+"\n}\n}")),
			want: list("  check: [{tcp:"), not: list("…")},
	})
}

var advice = regexp.MustCompile(`(?m)\b(?:weight|active|role_by|hash|other_ports|fallback|on_fail|move_when): [\w:/-]+|check: [\[{].*$`)

// acceptsAdvice tries each value that the notes of a config name.
func acceptsAdvice(t *testing.T, config string) {
	t.Helper()
	for _, note := range regexp.MustCompile(`#.*`).FindAllString(config, -1) {
		for _, setting := range advice.FindAllString(note, -1) {
			before := "    "
			switch key, _, _ := strings.Cut(setting, ":"); key {
			case "weight":
				before = ""
			case "role_by":
				before = "    active: one\n    "
			}
			assert.NoError(t, accepted(t, "listen: lo\nservices:\n  s:\n    address: 10.77.0.50\n    interface: eth0\n    ports: [80]\n"+before+setting+"\n"), "a note advises %q", setting)
		}
	}
}
