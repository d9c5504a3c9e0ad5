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
		{name: "beside heartbeat's", files: in("n1 IPaddr::10.77.0.50\n", ucarp), want: in(shared, "TODO: skipped f2.conf"), not: in("10.0.0.", "!")},
		{name: "before keepalived's", files: in(ucarp, instance("")), want: in(shared, "TODO: skipped f1.conf"), not: in("10.0.0.", "!")},
		{name: "a script", files: in("#!/bin/sh\nping 10.0.0.1\n", instance("")), want: in(shared, "# skipped f1.conf"), not: in("10.0.0.", "!")},
		{name: "pcs commands", files: in(plainIP, "pcs status\n"), want: in(shared, "TODO: skipped f2.conf"), not: in("!")},
		{name: "haresources by another name", files: in("n1 10.77.0.50 httpd\n"), want: in(shared, "TODO: f1.conf is read as"), not: in("!")},
		{name: "a list of hosts", files: in("10.77.0.50 www\n"), want: in("! f1.conf: no known config"), not: in("address:")},
		{name: "Pacemaker's groups", files: in(plainIP+"primitive w nginx\n", "group g ip w\n"), want: in("\n    role_by: hook"), not: in("skipped")},
		{name: "included, after another format", files: in(instance("include f3.conf"), listen("80", "mode http", ""), "unicast_src_ip 10.77.0.7\n"),
			want: in("peers: [10.77.0.7]"), not: in("!")},
		{name: "a node with the name of a key", files: in("gateway IPaddr::10.77.0.50\n"), want: in(shared), not: in("!")},
		{name: "only comments", files: in(instance(""), "# empty\n\n"), want: in(shared), not: in("!")},
		{name: "a part of HAProxy's", files: in(listen("80", "", ""), "resolvers dns\n nameserver a 10.77.0.53:53\n"), want: in(shared), not: in("!")},
		{name: "constraints", files: in(plainIP, "location never ip -inf: q\n"), want: in(shared), not: in("!")},
		{name: "one that only looks like HAProxy's", files: in("listen on 10.77.0.1\n"), want: in("read as haproxy", "keepalived, ldirectord"),
			not: in("address:")},
	})
	if config, all := result(t, "haresources", File{"interfaces", ucarp}); config != "" {
		t.Errorf("--as haresources:\n%s", all)
	}
}

func TestAnOwnAddressIsNotShared(t *testing.T) {
	const admin = "frontend admin\n mode http\n bind 10.77.0.7:8080\n"
	runCases(t, []importCase{
		{name: "the cluster does not move it", files: in(instance(""), admin), want: in(shared, "may be a machine's own"), not: in("\n    address: 10.77.0.7")},
		{name: "nothing tells", files: in(admin), want: in("TODO: if a machine has this address as its own")},
		{name: "the cluster moves it", files: in(instance(""), listen("80", "mode http", "")), want: in(shared), not: in("as its own", "machine's own")},
		{name: "a director's", files: in(instance("unicast_src_ip 10.77.0.7") + virtual("80", "", "") + "virtual_server 10.77.0.7 80 {\n}\n"),
			want: in(shared, "! f1.conf"), not: in("address: 10.77.0.7")},
	})
}

func TestABannedNodeDoesNotServe(t *testing.T) {
	const nodes = "node 1: N1\nnode $id=\"2\" n2 attributes standby=off\nnode q:member\n"
	const cib = `<cib><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/><node id="3" uname="q"/></nodes>
		<primitive id="ip" type="IPaddr2"><instance_attributes><nvpair name="ip" value="10.77.0.50"/></instance_attributes></primitive>
		<constraints>BAN</constraints></cib>`
	two, none, todo := in("\n    nodes: [n1, n2]\n"), in("\n    nodes:"), in("TODO: Pacemaker may keep it off")
	runCases(t, []importCase{
		{name: "the address", files: in(nodes + plainIP + "location never ip -inf: q\n"), want: two, not: in("preferred node")},
		{name: "a clone", files: in(nodes + clonedIP + "location cli-ban ips role=Started -INFINITY: q\n"), want: two},
		{name: "its server", files: in(nodes + plainIP + "primitive w nginx\ngroup g ip w\nlocation never w -inf: q\n"), want: two},
		{name: "before HAProxy", files: in(nodes+plainIP+"location never ip -inf: q\n", listen("80", "mode http", "")), want: two},
		{name: "XML", files: in(strings.Replace(cib, "BAN", `<rsc_location id="x" rsc="ip" node="q" score="-INFINITY"/>`, 1)), want: two},
		{name: "another resource", files: in(nodes + plainIP + "primitive f stonith:ipmi\nlocation never f -inf: q\n"), want: in(shared), not: none},
		{name: "a preference", files: in(nodes + plainIP + "location rather ip 100: n1\n"), want: in("preferred node"), not: none},
		{name: "a director", files: in(nodes+plainIP+"location never ip -inf: q\n", director("80", "")), want: in(shared), not: none},
		{name: "unknown nodes", files: in(plainIP + "location never ip -inf: q\n"), want: todo, not: none},
		{name: "a rule", files: in(nodes + plainIP + "location never ip rule -inf: #uname eq q\n"), want: todo, not: none},
		{name: "a rule in XML", files: in(strings.Replace(cib, "BAN", `<rsc_location id="x" rsc="ip"><rule score="-INFINITY"/></rsc_location>`, 1)), want: todo,
			not: none},
	})
}

func TestTheOldWriterIsTheActiveNode(t *testing.T) {
	const one, standby = "\n    active: one\n", "TODO: this server was a standby. Write weight: 0 into its node's file\n    #   f1.conf:3  10.77.0.2\n"
	const first = "virtual=10.77.0.50:3306\n\treal=10.77.0.1 gate 65535\n"
	runCases(t, []importCase{
		{name: "weights", files: in(first + "\treal=10.77.0.2 gate 1\n"), want: in(one, standby), not: in("shares")},
		{name: "weight 0", files: in(first + "\treal=10.77.0.2 gate 0\n"), want: in(one, standby), not: in("shares")},
		{name: "a fallback server", files: in(first + "\tfallback=10.77.0.2:3306\n"), want: in(one, "was a standby", "peers: [10.77.0.1, 10.77.0.2]"),
			not: in("fallback: refuse")},
		{name: "a sorry server", files: in("virtual_server 10.77.0.50 3306 {\n real_server 10.77.0.1 3306 {}\n sorry_server 10.77.0.2 3306\n}\n"),
			want: in(one, standby)},
		{name: "HAProxy's backup", files: in(listen("3306", "", "check") + " server c 10.77.0.3:3306 check backup\n"), want: in(shared), not: in(one)},
		{name: "HAProxy's only server and its backup", files: in("listen p\n bind 10.77.0.50:3306\n server a 10.77.0.1\n server b 10.77.0.2 backup\n"), want: in(one),
			not: in("all get clients")},
		{name: "HAProxy's first server", files: in(listen("5432", "balance first", "check")), want: in(one)},
		{name: "Pacemaker goes on", files: in(plainIP + "primitive db pgsql\nprimitive w nginx\ngroup g ip db w\n"),
			want: in("role_by: database", "keep Pacemaker running"), not: in("\n    check:", "disable --now pacemaker")},
		{name: "a check of the address", files: in(plainIP + "primitive w apache params statusurl=http://10.77.0.50/up\ngroup g ip w\n"),
			want: in(one, `{http: "http://127.0.0.1/up"}`)},
	})
}

func TestProgramsOnAServerReachAnotherOne(t *testing.T) {
	redirect := in("\n    local_clients: redirect")
	runCases(t, []importCase{
		{name: "HAProxy sent them there", files: in(instance(""), strings.Replace(listen("6443", "", "check"), "10.77.0.50", "*", 1)), want: redirect},
		{name: "without a check it did not", files: in(listen("6443", "", "")), want: in(shared), not: redirect},
	})
}

func TestNotesAdviseValuesThatWork(t *testing.T) {
	runCases(t, []importCase{
		{name: "weights", files: in("virtual=10.77.0.50:80\n\treal=10.77.0.1 gate 6000\n\treal=10.77.0.2 gate 600\n"),
			want: in("weight: 1000 into", "weight: 100 into")},
		{name: "several long checks", files: in(virtual("80", "", "TCP_CHECK {\n}\nHTTP_GET {\n url {\n path /SERVER/"+strings.Repeat("a", 200)+"\n}\n}")),
			want: in("  check: [{tcp:"), not: in("…")},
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
