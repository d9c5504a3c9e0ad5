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
		{"beside heartbeat's", in("n1 IPaddr::10.77.0.50\n", ucarp), in(shared, "TODO: skipped f2.conf"), in("10.0.0.", "!")},
		{"before keepalived's", in(ucarp, instance("")), in(shared, "TODO: skipped f1.conf"), in("10.0.0.", "!")},
		{"a script", in("#!/bin/sh\nping 10.0.0.1\n", instance("")), in(shared, "# skipped f1.conf"), in("10.0.0.", "!")},
		{"pcs commands", in(plainIP, "pcs status\n"), in(shared, "TODO: skipped f2.conf"), in("!")},
		{"haresources by another name", in("n1 10.77.0.50 httpd\n"), in(shared, "TODO: f1.conf is read as"), in("!")},
		{"a list of hosts", in("10.77.0.50 www\n"), in("! f1.conf: no known config"), in("address:")},
		{"Pacemaker's groups", in(plainIP+"primitive w nginx\n", "group g ip w\n"), in("\n    role_by: hook"), in("skipped")},
		{"included, after another format", in(instance("include f3.conf"), listen("80", "mode http", ""), "unicast_src_ip 10.77.0.7\n"), in("peers: [10.77.0.7]"), in("!")},
		{"a node with the name of a key", in("gateway IPaddr::10.77.0.50\n"), in(shared), in("!")},
		{"only comments", in(instance(""), "# empty\n\n"), in(shared), in("!")},
		{"a part of HAProxy's", in(listen("80", "", ""), "resolvers dns\n nameserver a 10.77.0.53:53\n"), in(shared), in("!")},
		{"constraints", in(plainIP, "location never ip -inf: q\n"), in(shared), in("!")},
		{"one that only looks like HAProxy's", in("listen on 10.77.0.1\n"), in("read as haproxy", "keepalived, ldirectord"), in("address:")},
	})
	if config, all := result(t, "haresources", File{"interfaces", ucarp}); config != "" {
		t.Errorf("--as haresources:\n%s", all)
	}
}

func TestAnOwnAddressIsNotShared(t *testing.T) {
	const admin = "frontend admin\n mode http\n bind 10.77.0.7:8080\n"
	runCases(t, []importCase{
		{"the cluster does not move it", in(instance(""), admin), in(shared, "may be a machine's own"), in("\n    address: 10.77.0.7")},
		{"nothing tells", in(admin), in("TODO: if a machine has this address as its own"), nil},
		{"the cluster moves it", in(instance(""), listen("80", "mode http", "")), in(shared), in("as its own", "machine's own")},
		{"a director's", in(instance("unicast_src_ip 10.77.0.7") + virtual("80", "", "") + "virtual_server 10.77.0.7 80 {\n}\n"),
			in(shared, "! f1.conf"), in("address: 10.77.0.7")},
	})
}

func TestABannedNodeDoesNotServe(t *testing.T) {
	const nodes = "node 1: N1\nnode $id=\"2\" n2 attributes standby=off\nnode q:member\n"
	const cib = `<cib><nodes><node id="1" uname="n1"/><node id="2" uname="n2"/><node id="3" uname="q"/></nodes>
		<primitive id="ip" type="IPaddr2"><instance_attributes><nvpair name="ip" value="10.77.0.50"/></instance_attributes></primitive>
		<constraints>BAN</constraints></cib>`
	two, none, todo := in("\n    nodes: [n1, n2]\n"), in("\n    nodes:"), in("TODO: Pacemaker may keep it off")
	runCases(t, []importCase{
		{"the address", in(nodes + plainIP + "location never ip -inf: q\n"), two, in("preferred node")},
		{"a clone", in(nodes + clonedIP + "location cli-ban ips role=Started -INFINITY: q\n"), two, nil},
		{"its server", in(nodes + plainIP + "primitive w nginx\ngroup g ip w\nlocation never w -inf: q\n"), two, nil},
		{"before HAProxy", in(nodes+plainIP+"location never ip -inf: q\n", listen("80", "mode http", "")), two, nil},
		{"XML", in(strings.Replace(cib, "BAN", `<rsc_location id="x" rsc="ip" node="q" score="-INFINITY"/>`, 1)), two, nil},
		{"another resource", in(nodes + plainIP + "primitive f stonith:ipmi\nlocation never f -inf: q\n"), in(shared), none},
		{"a preference", in(nodes + plainIP + "location rather ip 100: n1\n"), in("preferred node"), none},
		{"a director", in(nodes+plainIP+"location never ip -inf: q\n", director("80", "")), in(shared), none},
		{"unknown nodes", in(plainIP + "location never ip -inf: q\n"), todo, none},
		{"a rule", in(nodes + plainIP + "location never ip rule -inf: #uname eq q\n"), todo, none},
		{"a rule in XML", in(strings.Replace(cib, "BAN", `<rsc_location id="x" rsc="ip"><rule score="-INFINITY"/></rsc_location>`, 1)), todo, none},
	})
}

func TestTheOldWriterIsTheActiveNode(t *testing.T) {
	const one, standby = "\n    active: one\n", "TODO: this server was a standby. Write weight: 0 into its node's file\n    #   f1.conf:3  10.77.0.2\n"
	const first = "virtual=10.77.0.50:3306\n\treal=10.77.0.1 gate 65535\n"
	runCases(t, []importCase{
		{"weights", in(first + "\treal=10.77.0.2 gate 1\n"), in(one, standby), in("shares")},
		{"weight 0", in(first + "\treal=10.77.0.2 gate 0\n"), in(one, standby), in("shares")},
		{"a fallback server", in(first + "\tfallback=10.77.0.2:3306\n"), in(one, "was a standby", "peers: [10.77.0.1, 10.77.0.2]"), in("fallback: refuse")},
		{"a sorry server", in("virtual_server 10.77.0.50 3306 {\n real_server 10.77.0.1 3306 {}\n sorry_server 10.77.0.2 3306\n}\n"), in(one, standby), nil},
		{"HAProxy's backup", in(listen("3306", "", "check") + " server c 10.77.0.3:3306 check backup\n"), in(shared), in(one)},
		{"HAProxy's only server and its backup", in("listen p\n bind 10.77.0.50:3306\n server a 10.77.0.1\n server b 10.77.0.2 backup\n"), in(one), in("all get clients")},
		{"HAProxy's first server", in(listen("5432", "balance first", "check")), in(one), nil},
		{"Pacemaker goes on", in(plainIP + "primitive db pgsql\nprimitive w nginx\ngroup g ip db w\n"),
			in("role_by: database", "keep Pacemaker running"), in("\n    check:", "disable --now pacemaker")},
		{"a check of the address", in(plainIP + "primitive w apache params statusurl=http://10.77.0.50/up\ngroup g ip w\n"), in(one, `{http: "http://127.0.0.1/up"}`), nil},
	})
}

func TestProgramsOnAServerReachAnotherOne(t *testing.T) {
	redirect := in("\n    local_clients: redirect")
	runCases(t, []importCase{
		{"HAProxy sent them there", in(instance(""), strings.Replace(listen("6443", "", "check"), "10.77.0.50", "*", 1)), redirect, nil},
		{"without a check it did not", in(listen("6443", "", "")), in(shared), redirect},
	})
}

func TestNotesAdviseValuesThatWork(t *testing.T) {
	runCases(t, []importCase{
		{"weights", in("virtual=10.77.0.50:80\n\treal=10.77.0.1 gate 6000\n\treal=10.77.0.2 gate 600\n"), in("weight: 1000 into", "weight: 100 into"), nil},
		{"several long checks", in(virtual("80", "", "TCP_CHECK {\n}\nHTTP_GET {\n url {\n path /SERVER/"+strings.Repeat("a", 200)+"\n}\n}")), in("  check: [{tcp:"), in("…")},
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
