package importer

import (
	"fmt"
	"strings"
	"testing"

	"earshot/internal/devtools/testenv"
)

// importCase is a small config, and what its result must and must not contain.
type importCase struct {
	name      string
	files     []string
	want, not []string
}

func list(texts ...string) []string { return texts }

// shared is how a service with the address of these tests looks when it is not commented out.
const shared = "\n    address: 10.77.0.50"

// result is the config and the refusals.
func result(t testing.TB, as string, files ...File) (config, all string) {
	t.Helper()
	config, refused, err := Import(files, as)
	all = config
	for _, e := range append(refused, err) {
		if e != nil {
			all += "! " + e.Error() + "\n"
		}
	}
	return config, all
}

func runCases(t *testing.T, rows []importCase) {
	t.Setenv("EARSHOT_PEERS", "192.0.2.1")
	for _, c := range rows {
		t.Run(c.name, func(t *testing.T) {
			var files []File
			for i, text := range c.files {
				files = append(files, File{fmt.Sprintf("f%d.conf", i+1), text})
			}
			config, all := result(t, "", files...)
			for _, want := range c.want {
				testenv.Contains(t, all, want)
			}
			for _, not := range c.not {
				testenv.NotContains(t, all, not)
			}
			if err := accepted(t, completed(config)); config != "" && err != nil {
				t.Errorf("the agent refuses it: %v", err)
			}
			if acceptsAdvice(t, config); t.Failed() {
				t.Log("\n" + all)
			}
		})
	}
}

func instance(body string) string {
	return "vrrp_instance VI {\n interface eth0\n virtual_ipaddress {\n 10.77.0.50/24\n }\n" + body + "\n}\n"
}

func script(body string) string {
	return "vrrp_script s {\n" + body + "\n}\n" + instance("track_script {\n s\n}")
}

// virtual is a virtual_server with two real servers. In check, SERVER is the address of each.
func virtual(port, body, check string) string {
	text := "virtual_server 10.77.0.50 " + port + " {\n lb_kind DR\n" + body + "\n"
	for _, server := range []string{"10.77.0.1", "10.77.0.2"} {
		text += "real_server " + server + " " + port + " {\n" + strings.ReplaceAll(check, "SERVER", server) + "\n}\n"
	}
	return text + "}\n"
}

func TestKeepalived(t *testing.T) {
	runCases(t, []importCase{
		{name: "track_process", files: list("vrrp_track_process p {\n process /usr/sbin/nginx\n}\n" + instance("track_process {\n p\n}")), want: list("check: {process: nginx}"),
			not: list("not needed")},
		{name: "Postfix's master is no primary", files: list(script(`script "killall -0 master"`)), want: list("process: master"),
			not: list("\n    role_by: database", "select a primary")},
		{name: "a script that asks for the primary", files: list(script(`script "redis-cli role | grep master"`)), want: list("\n    role_by: database")},
		{name: "another interface", files: list(instance("track_interface {\n eth1\n}")), want: list(`file: /sys/class/net/eth1/operstate`), not: list("watches")},
		{name: "the own interface", files: list(instance("track_interface {\n eth0\n}")), want: list("watches"), not: list("operstate")},
		{name: "a script has its interval as timeout", files: list(script("script /bin/probe\n interval 5")),
			want: list("interval: 5s, timeout: 5s, fall: 1, rise: 1")},
		{name: "a test of keepalived", files: list(script(`script "pidof keepalived"`)), want: list("tests keepalived itself"), not: list("process:", "exec:")},
		{name: "a script in keepalived's folder", files: list(script(`script "/etc/keepalived/status.sh"`)), want: list(`exec: /etc/keepalived/status.sh`)},
		{name: "a path is no pid file", files: list(script(`script "/bin/pidof /usr/sbin/nginx"`)), want: list("process: nginx")},
		{name: "reverse", files: list(script("script /bin/probe\n weight 0 reverse")), want: list(`status: 1-255`)},
		{name: "reverse of a process", files: list(script("script \"killall -0 backup\"\n weight 0 reverse")), want: list(`exec: pidof backup, status: 1-255`)},
		{name: "noreverse", files: list("vrrp_script s {\n script /bin/probe\n weight 0 reverse\n}\n" + instance("track_script {\n s weight 0 noreverse\n}")),
			want: list("exec:"), not: list("status:")},
		{name: "user", files: list(script("script /bin/probe\n user nobody")), want: list("run as root", "user nobody")},
		{name: "hosts", files: list(script("@a script /bin/x\n@b script /bin/y")), want: list(`    check: {exec: /bin/x`, `  check: {exec: /bin/y`),
			not: list(`    check: {exec: /bin/y`)},
		{name: "other hosts", files: list(instance("unicast_peer {\n@^a 10.77.0.1\n@^b 10.77.0.2\n}")), want: list("peers: [10.77.0.2, 10.77.0.1]")},
		{name: "whole names of parameters", files: list("$VIP=10.77.0.5\n$VIP2=10.77.0.77\n" + strings.Replace(instance(""), "10.77.0.50/24", "$VIP2", 1)),
			want: list("address: 10.77.0.77\n")},
		{name: "parameters of several lines, in a loop",
			files: list("$I= \\\nvrrp_instance v${N} { \\\n virtual_ipaddress { \\\n 10.77.0.${N} \\\n } \\\n}\n~SEQ(N, 50, 2, 54) $I\n~LST(N, 60) $I # not $I\n"),
			want:  list("v50:", "v52:", "address: 10.77.0.54", "v60:"), not: list("v51", "!")},
		{name: "a parameter that refers to itself", files: list("$A=$A\n" + instance("$A")), want: list("without end")},
		{name: "a comment inside a word", files: list(strings.Replace(instance(""), "eth0", "eth3#front", 1)), want: list("interface: eth3\n")},
		{name: "a comment is not continued", files: list("# C:\\\n" + instance("")), want: list(shared)},
		{name: "a sync group's script", files: list("vrrp_script s {\n script /bin/probe\n}\nvrrp_sync_group g {\n group {\n VI\n }\n track_script {\n s\n }\n}\n" + instance("")), want: list("exec:"),
			not: list("does not know")},
		{name: "each node's own script", files: list(script("script /bin/x"), script("script /bin/y")),
			want: list(`    check: {exec: /bin/x`, "f2.conf:7  check: {exec: /bin/y")},
		{name: "only includes", files: list("global_defs {\n}\ninclude conf.d/*.vrrp\n"), want: list("it includes conf.d/*.vrrp"), not: list("nothing in it")},
		{name: "an include inside a block",
			files: list("$P=81\n"+virtual("80", "include /etc/keepalived/f2.conf", ""), "real_server 10.77.0.3 80 {\n TCP_CHECK {\n connect_port $P\n}\n}\n"),
			want:  list("peers: [10.77.0.3, ", "127.0.0.1:81")},
		{name: "an included line", files: list(instance("include f2.conf"), "unicast_src_ip 10.77.0.1\n"), want: list("peers: [10.77.0.1]"),
			not: list("address: 10.77.0.1")},
		{name: "a tracked FTP server", files: list(script(`script "pidof vsftpd"`)), want: list("move_when: idle")},
		{name: "SMTP hosts", files: list(virtual("25", "", "SMTP_CHECK {\n host {\n connect_port 26\n}\n host {\n connect_port 27\n}\n}")), want: list("127.0.0.1:26", "does not know"),
			not: list("a later line")},
		{name: "passwords stay out", files: list(instance("authentication {\n auth_pass open sesame\n}")), want: list("auth_pass"), not: list("sesame", "open")},
		{name: "SMTP on 587", files: list(virtual("587", "", "SMTP_CHECK {\n}")), want: list(`banner: smtp, address: "127.0.0.1:587", interval: 1m0s, timeout: 5s`)},
		{name: "each tests its own server", files: list(virtual("80", "", "MISC_CHECK {\n misc_path \"/bin/probe SERVER 10.77.0.11\"\n misc_timeout 20\n}")),
			want: list(`exec: /bin/probe 127.0.0.1 10.77.0.11,`, "timeout: 20s, fall: 1"), not: list("differs")},
		{name: "inherited times",
			files: list(virtual("80", "delay_loop 6\n connect_timeout 3\n retry 4\n virtualhost shop", "HTTP_GET {\n url {\n path /a\n}\n url {\n path /b\n regex ok\n}\n}")),
			want:  list(`/a", host: shop, interval: 6s, timeout: 3s, fall: 5`, `/b", host: shop, expect: /ok/`)},
		{name: "DNS asks for a SOA", files: list(virtual("53", "protocol UDP", "DNS_CHECK {\n}")), want: list(`name: ., type: SOA`, "udp/53")},
		{name: "persistence without a number", files: list(virtual("80", "persistence_timeout", "")), want: list("hash: sourceip\n")},
		{name: "source hashing", files: list(virtual("80", "lb_algo sh", "")), want: list("hash: sourceip\n")},
		{name: "IPv6 granularity 128", files: list("virtual_server fd00::50 80 {\n persistence_timeout 9\n persistence_granularity 128\n}\n"),
			want: list("hash: sourceip\n"), not: list("prefix")},
		{name: "IPv6 granularity 64", files: list("virtual_server fd00::50 80 {\n persistence_timeout 9\n persistence_granularity 64\n}\n"),
			want: list("prefix: 64")},
		{name: "FTP", files: list(virtual("21", "", "")), want: list("hash: sourceip\n", "move_when: idle"), not: list("passive")},
		{name: "FTP beside another service", files: list(virtual("21", "", "") + virtual("80", "", "")), want: list("passive ports")},
		{name: "a range in a group", files: list("virtual_server_group g {\n 10.77.0.50-51 80\n}\nvirtual_server group g {\n}\n"),
			want: list(shared, "address: 10.77.0.51")},
		{name: "directors are no nodes", files: list(virtual("80", "", "") + instance("unicast_src_ip 10.77.0.9")), want: list("peers: [10.77.0.1, 10.77.0.2]")},
		{name: "servers in another subnet", files: list(strings.ReplaceAll(virtual("80", "", ""), "10.77.0.2", "10.78.0.2") + instance("")),
			want: list("outside 10.77.0.0/24")},
		{name: "a tunnel to one server", files: list(virtual("80", "", "lvs_method TUN")), want: list("tunnels"), not: list(shared)},
	})
}

func director(port, body string) string {
	return fmt.Sprintf("virtual=10.77.0.50:%s\n\treal=10.77.0.1->10.77.0.2:%s gate\n\t%s\n", port, port, strings.ReplaceAll(body, "\n", "\n\t"))
}

func TestLdirectord(t *testing.T) {
	runCases(t, []importCase{
		{name: "FTP", files: list(director("21", "service=ftp")), want: list("hash: sourceip\n", "move_when: idle", "banner: ftp")},
		{name: "FTP on another port", files: list(director("2121", "service=ftp")), want: list("hash: sourceip\n", `address: "127.0.0.1:2121"`)},
		{name: "SMTP on 587", files: list(director("587", "")), want: list(`banner: smtp, address: "127.0.0.1:587"`)},
		{name: "MySQL on 3307", files: list(director("3307", "service=mysql")), want: list(`banner: mysql, address: "127.0.0.1:3307"`)},
		{name: "53 is UDP and DNS", files: list(director("53", `request="example.org"`)), want: list("udp/53", `dns: 127.0.0.1, name: example.org`),
			not: list("tcp/53")},
		{name: "service does not choose the protocol", files: list(director("5353", "service=dns\nrequest=\"192.0.2.9\"")),
			want: list("tcp/5353", `name: 9.2.0.192.in-addr.arpa, type: PTR, transport: tcp`)},
		{name: "checkcommand has four arguments", files: list(director("80", "checktype=external\ncheckcommand=/bin/probe")),
			want: list(`exec: /bin/probe 10.77.0.50 80 127.0.0.1 80, interval: 10s, timeout: 5s`)},
		{name: "receive is taken as it is", files: list(director("80", `receive="OK \d+" # a "comment"`)),
			want: list(`expect: /OK \d+/`, "redirects: true", "timeout: 30s")},
		{name: "a global key after a service", files: list(director("80", "") + director("81", "checktype=connect\nchecktimeout=7") + "negotiatetimeout=4\n"),
			want: list("true, interval: 10s, timeout: 4s", `:81", interval: 10s, timeout: 7s`)},
		{name: "the request of a server", files: list("virtual=10.77.0.50:80\n\treal=10.77.0.1:80 gate 2 \"own.html\", \"I am\"\n"),
			want: list("/own.html", `expect: /I am/,`)},
		{name: "a pattern that Earshot refuses", files: list(director("80", `receive="a(?=b)"`)),
			want: list("because Earshot refuses it", "has no health check", shared)},
		{name: "a fallback server", files: list(director("80", "fallback=127.0.0.1:80 gate")), want: list("fallback: refuse"), not: list("does not know")},
		{name: "a weaker check", files: list(director("389", "login=\"cn=x\"\npasswd=\"sesame\"")), want: list("only tests that the port", "does not use it"),
			not: list("sesame")},
		{name: "with heartbeat", files: list(director("80", ""), "n1 IPaddr::10.77.0.50/24/eth3 ldirectord::f1.conf\n"), want: list(shared+"/24", "interface: eth3", "tcp/80"),
			not: list("!", "one machine")},
	})
}

// listen is a proxy with two servers. Each has these options.
func listen(port, body, options string) string {
	return fmt.Sprintf("listen p\n bind 10.77.0.50:%s\n %s\n server a 10.77.0.1:%[1]s %[3]s\n server b 10.77.0.2:%[1]s %[3]s\n", port, body, options)
}

func TestHAProxy(t *testing.T) {
	replaced, kept := list("replaces HAProxy"), list("keep it, on every node")
	rows := []importCase{
		{name: "it is checked where it listens", files: list(listen("80", "mode http", "")), want: list(`check: {tcp: "10.77.0.50:80"}`), not: replaced},
		{name: "defaults are inherited",
			files: list("defaults\n balance source\n option httpchk GET /up\n default-server check inter 5s\n" + listen("80", "", "")),
			want:  list("replaces HAProxy", "hash: sourceip\n", `/up", status: 200-399, interval: 5s, timeout: 5s, fall: 3`), not: list("left to HAProxy")},
		{name: "later defaults do not count", files: list("defaults\n mode http\n" + listen("80", "cookie S insert", "") + "defaults\n mode tcp\n"), want: kept,
			not: list("replaces HAProxy", "not needed")},
		{name: "defaults begin anew", files: list("defaults\n mode http\n balance source\ndefaults\n" + listen("80", "", "")),
			want: list("replaces HAProxy", "sourceip-sourceport")},
		{name: "named defaults",
			files: list("defaults a\n balance source\ndefaults b from a\ndefaults c\n mode http\n" + strings.Replace(listen("80", "", ""), "listen p", "listen p from b", 1)),
			want:  list("replaces HAProxy", "hash: sourceip\n")},
		{name: "a backend has its own defaults", files: list("frontend f\n bind 10.77.0.50:80\n default_backend b\ndefaults\n mode http\nbackend b\n server a 10.77.0.1\n"),
			want: kept, not: replaced},
		{name: "a frontend without servers", files: list("frontend f\n bind 10.77.0.50:80\n mode http\n redirect scheme https\n"), want: list(shared),
			not: replaced},
		{name: "accept-proxy", files: list(strings.Replace(listen("80", "", ""), ":80\n", ":80 accept-proxy\n", 1)), want: kept, not: replaced},
		{name: "SMTP on 587", files: list(listen("587", "option smtpchk EHLO a", "check")), want: list(`banner: smtp, address: "127.0.0.1:587"`)},
		{name: "MySQL on 3307", files: list(listen("3307", "option mysql-check user u", "check")), want: list(`banner: mysql, address: "127.0.0.1:3307"`)},
		{name: "Host",
			files: list(listen("80", "option httpchk\n http-check send meth GET uri /up ver HTTP/1.1 hdr Host shop.example\n timeout check 4s", "check")),
			want:  list(`/up", host: shop.example, status: 200-399, interval: 2s, timeout: 4s`)},
		{name: "Host in the version", files: list(listen("80", `option httpchk HEAD / HTTP/1.1\r\nHost:\ shop.example`, "check")),
			want: list(`host: shop.example, method: HEAD`)},
		{name: "FTP", files: list(listen("21", "", "")), want: list("hash: sourceip\n", "move_when: idle")},
		{name: "OPTIONS is the default", files: list(listen("80", "option httpchk /up", "check port 81")), want: list(`:81/up", method: OPTIONS`)},
		{name: "statuses", files: list(listen("80", "option httpchk\n http-check expect ! rstatus ^5\n http-check expect status 200,400-599", "check")),
			want: list(`status: "200,400-499"`)},
		{name: "variables", files: list("global\n setenv A 10.77.0.50\n" + strings.Replace(listen("80", "", ""), "10.77.0.50:80", `"${A}:${P-80}"`, 1)),
			want: list(shared, "tcp/80", "default of a variable")},
		{name: "an unknown port", files: list("listen p\n bind 10.77.0.50:${P}\n server a 10.77.0.1\n"), want: list("! f1.conf:2"), not: list(shared)},
		{name: "disabled", files: list(listen("80", "disabled", "")), not: list(shared)},
		{name: "what HAProxy keeps is needed", files: list(listen("80", "mode http", "maxconn 9")), want: kept, not: list("not needed")},
		{name: "a local proxy needs HAProxy", files: list(listen("80", "", "") + "listen l\n bind 127.0.0.1:81\n server a 10.77.0.1\n"),
			want: list("replaces HAProxy", "keep HAProxy running")},
		{name: "an address goes before a wildcard", files: list(instance(""), "frontend w\n bind :80,:443\nfrontend a\n bind 10.77.0.50:443\n"),
			want: list("[tcp/80]", "[tcp/443]"), not: list("!")},
		{name: "local servers", files: list("listen p\n bind 10.77.0.50:80\n server a 127.0.0.1:80\n"), want: kept, not: replaced},
		{name: "global", files: list("global\n lua-load x.lua\n" + listen("80", "", "")), want: list("lua-load"), not: replaced},
		{name: "a condition", files: list(".if defined(X)\n" + listen("80", "", "") + ".endif\n"), want: list("not evaluated"), not: replaced},
		{name: "with keepalived", files: list(script(`script "killall -0 haproxy"`), "frontend f\n mode http\n bind *:80\n bind *:443\n use_backend b\n"),
			want: list(shared+"/24", "[tcp/80, tcp/443]", `check: {tcp: "127.0.0.1:80"}`, "port covers this", "disable --now keepalived", "keep HAProxy running"),
			not:  list("does not know", "disable --now haproxy")},
		{name: "replaced, with keepalived", files: list(listen("80", "", "check"), script(`script "killall -0 haproxy"`)),
			want: list(shared+"/24", `check: {tcp: "127.0.0.1:80", int`, "tested the load balancer")},
	}
	for _, line := range []string{"option tcp-check\n tcp-check expect string master", "option ssl-hello-chk", "balance first", "balance hdr(host)", "source 10.77.0.50",
		"tcp-request connection reject", "option httpchk\n http-check send hdr X-Key 1", "option httpchk\n http-check expect ! string down", "option external-check"} {
		rows = append(rows, importCase{name: line, files: list(listen("8000", line, "check")), want: kept, not: replaced})
	}
	for _, option := range []string{"send-proxy", "send-proxy-v2", "ssl", "backup", "disabled", "weight 0", "addr 10.77.0.9", "agent-check", "check-ssl", "track a/b"} {
		rows = append(rows, importCase{name: option, files: list(listen("8000", "", "check "+option)), want: kept, not: replaced},
			importCase{name: "default " + option, files: list("defaults\n default-server " + option + "\n" + listen("8000", "", "check")), want: kept,
				not: replaced})
	}
	runCases(t, rows)
}

const clonedIP = "primitive ip IPaddr2 params ip=10.77.0.50 cidr_netmask=255.255.255.0\nclone ips ip\n"

func TestOtherFormats(t *testing.T) {
	const rule = "iptables -A INPUT -d 10.77.0.50 -j CLUSTERIP --new"
	runCases(t, []importCase{
		{name: "the default of clusterip_hash", files: list(clonedIP), want: list(shared+"/24", "hash: sourceip-sourceport")},
		{name: "an IPaddr2 without CLUSTERIP", files: list(strings.Replace(clonedIP, "params", "params clusterip_firewall=nft", 1)), want: list("hash: sourceip\n")},
		{name: "a hash without a clone", files: list("primitive ip IPaddr2 params ip=10.77.0.50 clusterip_hash=sourceip\n"), want: list("\n    active: one"),
			not: list("hash:")},
		{name: "a stopped clone", files: list(strings.Replace(clonedIP, "ips ip", "ips ip meta target-role=Stopped", 1)), want: list("stopped"), not: list(shared)},
		{name: "a template", files: list("rsc_template t IPaddr2 params nic=eth4\nprimitive ip @t params ip=10.77.0.50\nclone c ip\n"),
			want: list(shared, "interface: eth4")},
		{name: "an unknown address agent", files: list("primitive ip ocf:x:ns_IPaddr2 params addr=10.77.0.50\n"),
			want: list("! f1.conf:1: ip has the agent ns_IPaddr2")},
		{name: "data that no constraint names", files: list(clonedIP + "primitive d drbd\n"), want: list(shared, "No constraint ties")},
		{name: "fencing passwords", files: list(clonedIP + "primitive f stonith:ipmi params passwd=sesame\n"), not: list("sesame")},
		{name: "shell variables", files: list("V=10.77.0.5\nV2=10.77.0.50\n" + strings.Replace(rule, "10.77.0.50", `"$V2"`, 1)), want: list(shared)},
		{name: "an unknown match", files: list(rule + " -m iprange --src-range 10.0.0.1-10.0.0.9"), want: list("--src-range"), not: list(shared)},
		{name: "a deleted rule", files: list(strings.Replace(rule, "-A", "-D", 1)), not: list(shared)},
		{name: "overlapping ports", files: list(rule + " -p tcp --dport 80:90\n" + rule + " -p tcp --dport 85:"), want: list("[tcp/80-65535]")},
		{name: "an interface without a length", files: list("n1 IPaddr::10.77.0.50/eth2/10.77.0.255\n"), want: list(shared, "interface: eth2")},
		{name: "a broadcast address is no interface", files: list("n1 IPaddr::10.77.0.50/24/10.77.0.255\n"), want: list("interface: eth0 ")},
		{name: "ha.cf", files: list("n1 IPaddr::10.77.0.50\n", "ucast eth0 10.77.0.2\nping 10.77.0.254\n"), want: list(shared), not: list("address: 10.77.0.2")},
	})
}

func TestASingleWriterIsNeverShared(t *testing.T) {
	const one = "\n    active: one\n"
	const disk = "primitive fs Filesystem params fstype=ext4\n"
	const cib = `<resources><clone id="c"><primitive id="ip" type="IPaddr2"><instance_attributes><nvpair name="ip" value="10.77.0.50"/></instance_attributes></primitive></clone>
		<clone id="m"><primitive id="db" type="pgsql"/><meta_attributes><nvpair name="promotable" value="true"/></meta_attributes></clone></resources>
		<constraints><rsc_colocation score="INFINITY"><resource_set><resource_ref id="c"/><resource_ref id="m"/></resource_set></rsc_colocation></constraints>`
	var rows []importCase
	for name, files := range map[string][]string{
		"a database in heartbeat":   list("n1 IPaddr::10.77.0.50 mysqld\n"),
		"an address of one machine": list("primitive ip IPaddr2 params ip=10.77.0.50\n"),
		"FTP":                       list(virtual("21", "lb_algo fo", "")),
		"a database on one machine": list(clonedIP + "primitive m systemd:mariadb\ncolocation a inf: m ips\n"),
		"a database as router_id":   list("global_defs {\n router_id mysql_1\n}\n" + instance("")),
		"a promoted server":         list(clonedIP + "primitive db pgsql\nms m db\ncolocation a inf: ips m:Master\n"),
		"the same in XML":           list(cib),
		"a tracked database":        list(script(`script "pidof mysqld"`)),
		"a check for the primary":   list(script(`script "curl -f http://localhost:8008/primary"`)),
		"a promoting script":        list(instance("notify_master /usr/local/bin/redis-promote")),
		"one real server each": list("virtual_server 10.77.0.50 3306 {\n real_server 10.77.0.1 3306 {\n}\n}\n",
			"virtual_server 10.77.0.50 3306 {\n real_server 10.77.0.2 3306 {\n}\n}\n"),
		"the failover scheduler": list(virtual("80", "lb_algo fo", "")),
		"a fallback database":    list("virtual=10.77.0.50:5432\n\treal=10.77.0.1 gate\n\tfallback=10.77.0.2\n"),
		"a stick table":          list(listen("3306", "stick-table type ip size 1\n stick on dst", "")),
	} {
		rows = append(rows, importCase{name: name, files: files, want: list(shared, one, "witness"),
			not: list("local_clients", "all nodes serve it:", "Earshot refuses", "!")})
	}
	for name, files := range map[string][]string{
		"a disk in heartbeat":        list("n1 IPaddr::10.77.0.50 drbddisk::r0\n"),
		"a disk, and a director":     list("n1 IPaddr::10.77.0.50 drbddisk::r0\n", director("80", "")),
		"a disk in the group":        list("primitive ip IPaddr2 params ip=10.77.0.50 clusterip_hash=sourceip\n" + disk + "group g fs ip\n"),
		"a disk, by two constraints": list(clonedIP + disk + "primitive w apache\ncolocation a inf: w ips\ncolocation b inf: w fs\n"),
		"a database before its disk": list("primitive m systemd:mariadb\n" + clonedIP + disk + "colocation a inf: m ips\ncolocation b inf: m fs\n"),
		"a script for DRBD":          list(instance(`notify_master "/sbin/drbdadm primary r0"`)),
		"a database that is mounted": list(instance("notify_master \"/bin/mount /var/lib/mysql\"")),
		"a database on a gateway":    list(instance("notify_master /bin/redis-promote\nvirtual_routes {\n src 10.77.0.50 0.0.0.0/0 via 10.77.0.9\n}")),
		"a gateway in Pacemaker":     list("primitive ip IPaddr2 params ip=10.77.0.50\nprimitive r Route\ngroup g ip r\n"),
	} {
		rows = append(rows, importCase{name: name, files: files, want: list("writ"), not: list(shared, "  active: one")})
	}
	notify := "notify_master /bin/redis-up\nnotify_backup /bin/down\nnotify_fault /bin/broken\nnotify /bin/any"
	runCases(t, append(rows,
		importCase{name: "beside a balanced service", files: list(virtual("3306", "lb_algo fo", "") + virtual("80", "", "")),
			want: list("#   ports: [tcp/3306]", "\n    ports: [tcp/80]"), not: list(one)},
		importCase{name: "each notify script", files: list(instance(notify)), want: list(
			"is active. It may run twice in a row\n    #   f1.conf:6  notify_master /bin/redis-up\n",
			"stop. It may run twice in a row\n    #   f1.conf:7  notify_backup /bin/down\n    #   f1.conf:8  notify_fault /bin/broken\n",
			"for one role\n    #   f1.conf:9  notify /bin/any\n"), not: list("every node is active")},
		importCase{name: "scripts of equal peers", files: list(instance("notify_master /bin/up")), want: list("every node is active"), not: list(one, "EARSHOT_ROLE")},
		importCase{name: "a sync group with a writer", files: list("vrrp_sync_group G {\n group {\n VI\n mysql\n }\n notify_master /bin/up\n}\n" + instance("") +
			"vrrp_instance mysql {\n interface eth0\n virtual_ipaddress {\n 10.77.0.51/24\n }\n}\n"), want: list(one, "EARSHOT_ROLE", "follows: vi"),
			not: list("every node is active")},
		importCase{name: "two addresses of an instance",
			files: list("vrrp_instance mysql {\n interface eth0\n virtual_ipaddress {\n 10.77.0.51/24\n 10.77.0.52/24\n }\n}\n"),
			want:  list("role_by: earshot", "follows: mysql\n")},
		importCase{name: "a group of Pacemaker",
			files: list("primitive ip IPaddr2 params ip=10.77.0.50\nprimitive ip2 IPaddr2 params ip=10.77.0.51\nprimitive a nginx\ngroup g ip ip2 a\n"),
			want:  list("role_by: hook", "follows: ip\n")},
		importCase{name: "addresses that moved apart", files: list("primitive ip IPaddr2 params ip=10.77.0.50\nprimitive ip2 IPaddr2 params ip=10.77.0.51\n"),
			want: list(one), not: list("follows:")},
		importCase{name: "what heartbeat started", files: list("n1 IPaddr::10.77.0.50 mysqld\n"), want: list("all nodes\n    #   f1.conf:1  mysqld"),
			not: list("at boot")},
		importCase{name: "what Pacemaker started", files: list("primitive ip IPaddr2 params ip=10.77.0.50\nprimitive a asterisk\ngroup g ip a\n"),
			want: list(one, "all nodes\n    #   f1.conf:2  primitive a asterisk"), not: list("at boot")},
		importCase{name: "a standby has no address to test", files: list(listen("3306", "stick-table type ip size 1\n stick on dst", "")),
			want: list("check: {socket: tcp/3306}")},
		importCase{name: "HAProxy finds the primary", files: list(listen("5432", "option httpchk", "check port 8008")), want: list("keep it"),
			not: list("replaces HAProxy")},
		importCase{name: "apart from the disk", files: list(clonedIP + disk + "colocation a -inf: ips fs\n"), want: list(shared), not: list(one)},
		importCase{name: "a cluster file system", files: list(clonedIP + disk + "clone f fs\ncolocation a inf: ips f\n"), want: list(shared), not: list(one)},
	))
}

func TestAVirtualIPIsNoGateway(t *testing.T) {
	inner := strings.NewReplacer("VI", "VI2", "eth0", "eth1", "10.77.0.50", "10.78.0.50").Replace(instance(""))
	var rows []importCase
	for name, files := range map[string][]string{
		"routes":           list(instance("virtual_routes {\n src 10.77.0.50 0.0.0.0/0 via 10.77.0.9\n}")),
		"SNAT":             list("-A INPUT -d 10.77.0.50 -j CLUSTERIP\n-A POSTROUTING -j SNAT --to-source 10.77.0.50\n"),
		"a next hop":       list("static_routes {\n 0.0.0.0/0 via 10.77.0.50\n}\n" + instance("")),
		"IPsrcaddr":        list("n1 IPaddr::10.77.0.50 IPsrcaddr::10.77.0.50\n"),
		"a Route resource": list(clonedIP + "primitive r Route params source=10.77.0.50\n"),
	} {
		rows = append(rows, importCase{name: name, files: files, want: list("# " + maybeGateway), not: list(shared)})
	}
	runCases(t, append(rows,
		importCase{name: "HAProxy's source", files: list(listen("80", "", "source 10.77.0.50")), want: list(shared, "    # "+maybeGateway)},
		importCase{name: "a web server on two interfaces", files: list(script(`script "pidof nginx"`) + inner),
			want: list(shared, maybeGateway+"\n    #   f1.conf:16  10.78.0.50")},
		importCase{name: "behind NAT", files: list("virtual_server 10.78.0.50 80 {\n real_server 10.77.0.1 80 {\n}\n}\n" + instance("") + inner),
			want: list("no gateway"), not: list(shared)},
		importCase{name: "a web server", files: list(script(`script "pidof nginx"`)), want: list(shared), not: list("gateway")},
	))
}

func TestWhatTheOldToolGuaranteedIsKept(t *testing.T) {
	ike := func(body string) string {
		return virtual("500", "protocol UDP\n"+body, "") + virtual("4500", "protocol UDP\n"+body, "")
	}
	elsewhere := strings.NewReplacer("10.77.0.50", "10.77.0.51", "10.77.0.1", "10.77.0.3", "10.77.0.2", "10.77.0.4").Replace
	closed, groups, retry := "\n    other_ports: closed", "only these machines served it", "repeats a failed check"
	runCases(t, []importCase{
		{name: "LVS passes one port", files: list(virtual("80", "", "")), want: list(closed)},
		{name: "so does ldirectord", files: list("virtual=10.77.0.50:80\n\treal=10.77.0.1 gate\n"), want: list(closed)},
		{name: "and HAProxy", files: list(listen("25", "", "")), want: list(closed)},
		{name: "LVS passes all ports", files: list(virtual("0", "", "")), want: list(shared), not: list("other_ports")},
		{name: "VRRP passes all ports", files: list(instance("")), want: list(shared), not: list("other_ports", "local_clients")},
		{name: "passive FTP has unknown ports", files: list(virtual("21", "", "") + virtual("80", "", "")), want: list("every port of the real servers is open"),
			not: list(closed)},
		{name: "groups of servers", files: list(virtual("80", "", "") + elsewhere(virtual("80", "", ""))), want: list(groups, "10.77.0.3 10.77.0.4")},
		{name: "one group", files: list(virtual("80", "", "") + virtual("443", "", "")), want: list("ports: [tcp/443]"), not: list(groups)},
		{name: "a source hash keeps ports together", files: list(ike("lb_algo sh")), want: list("ports: [udp/500, udp/4500]", "hash: sourceip\n"),
			not: list("IKE needs")},
		{name: "with all their checks", files: list(virtual("80", "lb_algo mh", "TCP_CHECK {\n}") + virtual("443", "lb_algo mh", "TCP_CHECK {\n}")),
			want: list("ports: [tcp/80, tcp/443]", "127.0.0.1:80", "127.0.0.1:443")},
		{name: "other schedulers do not", files: list(ike("lb_algo rr")), want: list("ports: [udp/500]", "IKE needs")},
		{name: "a backup reaches the master", files: list(script(`script "pidof nginx"`)), want: list("\n    local_clients: redirect")},
		{name: "one quick retry", files: list(virtual("80", "delay_loop 6", "TCP_CHECK {\n}")), not: list(retry, "fall:")},
		{name: "several quick retries", files: list(virtual("80", "delay_loop 6", "TCP_CHECK {\nretry 2\n}")), want: list(retry)},
		{name: "the address that was checked", files: list(virtual("80", "", "TCP_CHECK {\n}")), want: list("write this-node")},
		{name: "HAProxy's queue", files: list("listen db\n\tbind 10.77.0.50:25\n\tserver a 10.77.0.1:25 maxconn 9\n\tserver b 10.77.0.2:25\n"),
			want: list("queued clients beyond maxconn")},
		{name: "a hidden address", files: list("primitive ip IPaddr2 params ip=10.77.0.50 nic=lo\nclone ips ip\n"), want: list("hidden address of an LVS real server"),
			not: list("interface: lo", "listen: lo")},
		{name: "no retry", files: list(virtual("80", "delay_loop 6", "TCP_CHECK {\n retry 0\n}")), want: list(shared), not: list(retry)},
		{name: "the match cluster", files: list("iptables -A PREROUTING -t mangle -d 10.77.0.50 -m cluster --cluster-total-nodes 2 -j MARK --set-mark 1\n"),
			want: list("rules with the match cluster"), not: list("heartbeat")},
	})
}
