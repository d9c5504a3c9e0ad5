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

func in(texts ...string) []string { return texts }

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
		{name: "track_process", files: in("vrrp_track_process p {\n process /usr/sbin/nginx\n}\n" + instance("track_process {\n p\n}")), want: in("check: {process: nginx}"),
			not: in("not needed")},
		{name: "Postfix's master is no primary", files: in(script(`script "killall -0 master"`)), want: in("process: master"),
			not: in("\n    role_by: database", "select a primary")},
		{name: "a script that asks for the primary", files: in(script(`script "redis-cli role | grep master"`)), want: in("\n    role_by: database")},
		{name: "another interface", files: in(instance("track_interface {\n eth1\n}")), want: in(`file: "/sys/class/net/eth1/operstate"`), not: in("watches")},
		{name: "the own interface", files: in(instance("track_interface {\n eth0\n}")), want: in("watches"), not: in("operstate")},
		{name: "a script has its interval as timeout", files: in(script("script /bin/probe\n interval 5")),
			want: in("interval: 5s, timeout: 5s, fall: 1, rise: 1")},
		{name: "a test of keepalived", files: in(script(`script "pidof keepalived"`)), want: in("tests keepalived itself"), not: in("process:", "exec:")},
		{name: "a script in keepalived's folder", files: in(script(`script "/etc/keepalived/status.sh"`)), want: in(`exec: "/etc/keepalived/status.sh"`)},
		{name: "a path is no pid file", files: in(script(`script "/bin/pidof /usr/sbin/nginx"`)), want: in("process: nginx")},
		{name: "reverse", files: in(script("script /bin/probe\n weight 0 reverse")), want: in(`status: "1-255"`)},
		{name: "reverse of a process", files: in(script("script \"killall -0 backup\"\n weight 0 reverse")), want: in(`exec: "pidof backup", status: "1-255"`)},
		{name: "noreverse", files: in("vrrp_script s {\n script /bin/probe\n weight 0 reverse\n}\n" + instance("track_script {\n s weight 0 noreverse\n}")),
			want: in("exec:"), not: in("status:")},
		{name: "user", files: in(script("script /bin/probe\n user nobody")), want: in("run as root", "user nobody")},
		{name: "hosts", files: in(script("@a script /bin/x\n@b script /bin/y")), want: in(`    check: {exec: "/bin/x"`, `  check: {exec: "/bin/y"`),
			not: in(`    check: {exec: "/bin/y"`)},
		{name: "other hosts", files: in(instance("unicast_peer {\n@^a 10.77.0.1\n@^b 10.77.0.2\n}")), want: in("peers: [10.77.0.2, 10.77.0.1]")},
		{name: "whole names of parameters", files: in("$VIP=10.77.0.5\n$VIP2=10.77.0.77\n" + strings.Replace(instance(""), "10.77.0.50/24", "$VIP2", 1)),
			want: in("address: 10.77.0.77\n")},
		{name: "parameters of several lines, in a loop",
			files: in("$I= \\\nvrrp_instance v${N} { \\\n virtual_ipaddress { \\\n 10.77.0.${N} \\\n } \\\n}\n~SEQ(N, 50, 2, 54) $I\n~LST(N, 60) $I # not $I\n"),
			want:  in("v50:", "v52:", "address: 10.77.0.54", "v60:"), not: in("v51", "!")},
		{name: "a parameter that refers to itself", files: in("$A=$A\n" + instance("$A")), want: in("without end")},
		{name: "a comment inside a word", files: in(strings.Replace(instance(""), "eth0", "eth3#front", 1)), want: in("interface: eth3\n")},
		{name: "a comment is not continued", files: in("# C:\\\n" + instance("")), want: in(shared)},
		{name: "a sync group's script", files: in("vrrp_script s {\n script /bin/probe\n}\nvrrp_sync_group g {\n group {\n VI\n }\n track_script {\n s\n }\n}\n" + instance("")), want: in("exec:"),
			not: in("does not know")},
		{name: "each node's own script", files: in(script("script /bin/x"), script("script /bin/y")),
			want: in(`    check: {exec: "/bin/x"`, "f2.conf:7  check: {exec: \"/bin/y\"")},
		{name: "only includes", files: in("global_defs {\n}\ninclude conf.d/*.vrrp\n"), want: in("it includes conf.d/*.vrrp"), not: in("nothing in it")},
		{name: "an include inside a block",
			files: in("$P=81\n"+virtual("80", "include /etc/keepalived/f2.conf", ""), "real_server 10.77.0.3 80 {\n TCP_CHECK {\n connect_port $P\n}\n}\n"),
			want:  in("peers: [10.77.0.3, ", "127.0.0.1:81")},
		{name: "an included line", files: in(instance("include f2.conf"), "unicast_src_ip 10.77.0.1\n"), want: in("peers: [10.77.0.1]"),
			not: in("address: 10.77.0.1")},
		{name: "a tracked FTP server", files: in(script(`script "pidof vsftpd"`)), want: in("move_when: idle")},
		{name: "SMTP hosts", files: in(virtual("25", "", "SMTP_CHECK {\n host {\n connect_port 26\n}\n host {\n connect_port 27\n}\n}")), want: in("127.0.0.1:26", "does not know"),
			not: in("a later line")},
		{name: "passwords stay out", files: in(instance("authentication {\n auth_pass open sesame\n}")), want: in("auth_pass"), not: in("sesame", "open")},
		{name: "SMTP on 587", files: in(virtual("587", "", "SMTP_CHECK {\n}")), want: in(`banner: smtp, address: "127.0.0.1:587", interval: 1m0s, timeout: 5s`)},
		{name: "each tests its own server", files: in(virtual("80", "", "MISC_CHECK {\n misc_path \"/bin/probe SERVER 10.77.0.11\"\n misc_timeout 20\n}")),
			want: in(`"/bin/probe 127.0.0.1 10.77.0.11"`, "timeout: 20s, fall: 1"), not: in("differs")},
		{name: "inherited times",
			files: in(virtual("80", "delay_loop 6\n connect_timeout 3\n retry 4\n virtualhost shop", "HTTP_GET {\n url {\n path /a\n}\n url {\n path /b\n regex ok\n}\n}")),
			want:  in(`/a", host: shop, interval: 6s, timeout: 3s, fall: 5`, `/b", host: shop, expect: "/ok/"`)},
		{name: "DNS asks for a SOA", files: in(virtual("53", "protocol UDP", "DNS_CHECK {\n}")), want: in(`name: ".", type: "SOA"`, "udp/53")},
		{name: "persistence without a number", files: in(virtual("80", "persistence_timeout", "")), want: in("hash: sourceip\n")},
		{name: "source hashing", files: in(virtual("80", "lb_algo sh", "")), want: in("hash: sourceip\n")},
		{name: "IPv6 granularity 128", files: in("virtual_server fd00::50 80 {\n persistence_timeout 9\n persistence_granularity 128\n}\n"),
			want: in("hash: sourceip\n"), not: in("prefix")},
		{name: "IPv6 granularity 64", files: in("virtual_server fd00::50 80 {\n persistence_timeout 9\n persistence_granularity 64\n}\n"),
			want: in("prefix: 64")},
		{name: "FTP", files: in(virtual("21", "", "")), want: in("hash: sourceip\n", "move_when: idle"), not: in("passive")},
		{name: "FTP beside another service", files: in(virtual("21", "", "") + virtual("80", "", "")), want: in("passive ports")},
		{name: "a range in a group", files: in("virtual_server_group g {\n 10.77.0.50-51 80\n}\nvirtual_server group g {\n}\n"),
			want: in(shared, "address: 10.77.0.51")},
		{name: "directors are no nodes", files: in(virtual("80", "", "") + instance("unicast_src_ip 10.77.0.9")), want: in("peers: [10.77.0.1, 10.77.0.2]")},
		{name: "servers in another subnet", files: in(strings.ReplaceAll(virtual("80", "", ""), "10.77.0.2", "10.78.0.2") + instance("")),
			want: in("outside 10.77.0.0/24")},
		{name: "a tunnel to one server", files: in(virtual("80", "", "lvs_method TUN")), want: in("tunnels"), not: in(shared)},
	})
}

func director(port, body string) string {
	return fmt.Sprintf("virtual=10.77.0.50:%s\n\treal=10.77.0.1->10.77.0.2:%s gate\n\t%s\n", port, port, strings.ReplaceAll(body, "\n", "\n\t"))
}

func TestLdirectord(t *testing.T) {
	runCases(t, []importCase{
		{name: "FTP", files: in(director("21", "service=ftp")), want: in("hash: sourceip\n", "move_when: idle", "banner: ftp")},
		{name: "FTP on another port", files: in(director("2121", "service=ftp")), want: in("hash: sourceip\n", `address: "127.0.0.1:2121"`)},
		{name: "SMTP on 587", files: in(director("587", "")), want: in(`banner: smtp, address: "127.0.0.1:587"`)},
		{name: "MySQL on 3307", files: in(director("3307", "service=mysql")), want: in(`banner: mysql, address: "127.0.0.1:3307"`)},
		{name: "53 is UDP and DNS", files: in(director("53", `request="example.org"`)), want: in("udp/53", `dns: 127.0.0.1, name: "example.org"`),
			not: in("tcp/53")},
		{name: "service does not choose the protocol", files: in(director("5353", "service=dns\nrequest=\"192.0.2.9\"")),
			want: in("tcp/5353", `"9.2.0.192.in-addr.arpa", type: "PTR", transport: tcp`)},
		{name: "checkcommand has four arguments", files: in(director("80", "checktype=external\ncheckcommand=/bin/probe")),
			want: in(`"/bin/probe 10.77.0.50 80 127.0.0.1 80", interval: 10s, timeout: 5s`)},
		{name: "receive is taken as it is", files: in(director("80", `receive="OK \d+" # a "comment"`)),
			want: in(`expect: "/OK \\d+/"`, "redirects: true", "timeout: 30s")},
		{name: "a global key after a service", files: in(director("80", "") + director("81", "checktype=connect\nchecktimeout=7") + "negotiatetimeout=4\n"),
			want: in("true, interval: 10s, timeout: 4s", `:81", interval: 10s, timeout: 7s`)},
		{name: "the request of a server", files: in("virtual=10.77.0.50:80\n\treal=10.77.0.1:80 gate 2 \"own.html\", \"I am\"\n"),
			want: in("/own.html", `"/I am/"`)},
		{name: "a pattern that Earshot refuses", files: in(director("80", `receive="a(?=b)"`)),
			want: in("because Earshot refuses it", "has no health check", shared)},
		{name: "a fallback server", files: in(director("80", "fallback=127.0.0.1:80 gate")), want: in("fallback: refuse"), not: in("does not know")},
		{name: "a weaker check", files: in(director("389", "login=\"cn=x\"\npasswd=\"sesame\"")), want: in("only tests that the port", "does not use it"),
			not: in("sesame")},
		{name: "with heartbeat", files: in(director("80", ""), "n1 IPaddr::10.77.0.50/24/eth3 ldirectord::f1.conf\n"), want: in(shared+"/24", "interface: eth3", "tcp/80"),
			not: in("!", "one machine")},
	})
}

// listen is a proxy with two servers. Each has these options.
func listen(port, body, options string) string {
	return fmt.Sprintf("listen p\n bind 10.77.0.50:%s\n %s\n server a 10.77.0.1:%[1]s %[3]s\n server b 10.77.0.2:%[1]s %[3]s\n", port, body, options)
}

func TestHAProxy(t *testing.T) {
	replaced, kept := in("replaces HAProxy"), in("keep it, on every node")
	rows := []importCase{
		{name: "it is checked where it listens", files: in(listen("80", "mode http", "")), want: in(`check: {tcp: "10.77.0.50:80"}`), not: replaced},
		{name: "defaults are inherited",
			files: in("defaults\n balance source\n option httpchk GET /up\n default-server check inter 5s\n" + listen("80", "", "")),
			want:  in("replaces HAProxy", "hash: sourceip\n", `/up", status: "200-399", interval: 5s, timeout: 5s, fall: 3`), not: in("left to HAProxy")},
		{name: "later defaults do not count", files: in("defaults\n mode http\n" + listen("80", "cookie S insert", "") + "defaults\n mode tcp\n"), want: kept,
			not: in("replaces HAProxy", "not needed")},
		{name: "defaults begin anew", files: in("defaults\n mode http\n balance source\ndefaults\n" + listen("80", "", "")),
			want: in("replaces HAProxy", "sourceip-sourceport")},
		{name: "named defaults",
			files: in("defaults a\n balance source\ndefaults b from a\ndefaults c\n mode http\n" + strings.Replace(listen("80", "", ""), "listen p", "listen p from b", 1)),
			want:  in("replaces HAProxy", "hash: sourceip\n")},
		{name: "a backend has its own defaults", files: in("frontend f\n bind 10.77.0.50:80\n default_backend b\ndefaults\n mode http\nbackend b\n server a 10.77.0.1\n"),
			want: kept, not: replaced},
		{name: "a frontend without servers", files: in("frontend f\n bind 10.77.0.50:80\n mode http\n redirect scheme https\n"), want: in(shared),
			not: replaced},
		{name: "accept-proxy", files: in(strings.Replace(listen("80", "", ""), ":80\n", ":80 accept-proxy\n", 1)), want: kept, not: replaced},
		{name: "SMTP on 587", files: in(listen("587", "option smtpchk EHLO a", "check")), want: in(`banner: smtp, address: "127.0.0.1:587"`)},
		{name: "MySQL on 3307", files: in(listen("3307", "option mysql-check user u", "check")), want: in(`banner: mysql, address: "127.0.0.1:3307"`)},
		{name: "Host",
			files: in(listen("80", "option httpchk\n http-check send meth GET uri /up ver HTTP/1.1 hdr Host shop.example\n timeout check 4s", "check")),
			want:  in(`/up", host: "shop.example", status: "200-399", interval: 2s, timeout: 4s`)},
		{name: "Host in the version", files: in(listen("80", `option httpchk HEAD / HTTP/1.1\r\nHost:\ shop.example`, "check")),
			want: in(`host: "shop.example", method: HEAD`)},
		{name: "FTP", files: in(listen("21", "", "")), want: in("hash: sourceip\n", "move_when: idle")},
		{name: "OPTIONS is the default", files: in(listen("80", "option httpchk /up", "check port 81")), want: in(`:81/up", method: OPTIONS`)},
		{name: "statuses", files: in(listen("80", "option httpchk\n http-check expect ! rstatus ^5\n http-check expect status 200,400-599", "check")),
			want: in(`status: "200,400-499"`)},
		{name: "variables", files: in("global\n setenv A 10.77.0.50\n" + strings.Replace(listen("80", "", ""), "10.77.0.50:80", `"${A}:${P-80}"`, 1)),
			want: in(shared, "tcp/80", "default of a variable")},
		{name: "an unknown port", files: in("listen p\n bind 10.77.0.50:${P}\n server a 10.77.0.1\n"), want: in("! f1.conf:2"), not: in(shared)},
		{name: "disabled", files: in(listen("80", "disabled", "")), not: in(shared)},
		{name: "what HAProxy keeps is needed", files: in(listen("80", "mode http", "maxconn 9")), want: kept, not: in("not needed")},
		{name: "a local proxy needs HAProxy", files: in(listen("80", "", "") + "listen l\n bind 127.0.0.1:81\n server a 10.77.0.1\n"),
			want: in("replaces HAProxy", "keep HAProxy running")},
		{name: "an address goes before a wildcard", files: in(instance(""), "frontend w\n bind :80,:443\nfrontend a\n bind 10.77.0.50:443\n"),
			want: in("[tcp/80]", "[tcp/443]"), not: in("!")},
		{name: "local servers", files: in("listen p\n bind 10.77.0.50:80\n server a 127.0.0.1:80\n"), want: kept, not: replaced},
		{name: "global", files: in("global\n lua-load x.lua\n" + listen("80", "", "")), want: in("lua-load"), not: replaced},
		{name: "a condition", files: in(".if defined(X)\n" + listen("80", "", "") + ".endif\n"), want: in("not evaluated"), not: replaced},
		{name: "with keepalived", files: in(script(`script "killall -0 haproxy"`), "frontend f\n mode http\n bind *:80\n bind *:443\n use_backend b\n"),
			want: in(shared+"/24", "[tcp/80, tcp/443]", `check: {tcp: "127.0.0.1:80"}`, "port covers this", "disable --now keepalived", "keep HAProxy running"),
			not:  in("does not know", "disable --now haproxy")},
		{name: "replaced, with keepalived", files: in(listen("80", "", "check"), script(`script "killall -0 haproxy"`)),
			want: in(shared+"/24", `check: {tcp: "127.0.0.1:80", int`, "tested the load balancer")},
	}
	for _, line := range []string{"option tcp-check\n tcp-check expect string master", "option ssl-hello-chk", "balance first", "balance hdr(host)", "source 10.77.0.50",
		"tcp-request connection reject", "option httpchk\n http-check send hdr X-Key 1", "option httpchk\n http-check expect ! string down", "option external-check"} {
		rows = append(rows, importCase{name: line, files: in(listen("8000", line, "check")), want: kept, not: replaced})
	}
	for _, option := range []string{"send-proxy", "send-proxy-v2", "ssl", "backup", "disabled", "weight 0", "addr 10.77.0.9", "agent-check", "check-ssl", "track a/b"} {
		rows = append(rows, importCase{name: option, files: in(listen("8000", "", "check "+option)), want: kept, not: replaced},
			importCase{name: "default " + option, files: in("defaults\n default-server " + option + "\n" + listen("8000", "", "check")), want: kept,
				not: replaced})
	}
	runCases(t, rows)
}

const clonedIP = "primitive ip IPaddr2 params ip=10.77.0.50 cidr_netmask=255.255.255.0\nclone ips ip\n"

func TestOtherFormats(t *testing.T) {
	const rule = "iptables -A INPUT -d 10.77.0.50 -j CLUSTERIP --new"
	runCases(t, []importCase{
		{name: "the default of clusterip_hash", files: in(clonedIP), want: in(shared+"/24", "hash: sourceip-sourceport")},
		{name: "a hash without a clone", files: in("primitive ip IPaddr2 params ip=10.77.0.50 clusterip_hash=sourceip\n"), want: in("\n    active: one"),
			not: in("hash:")},
		{name: "a stopped clone", files: in(strings.Replace(clonedIP, "ips ip", "ips ip meta target-role=Stopped", 1)), want: in("stopped"), not: in(shared)},
		{name: "a template", files: in("rsc_template t IPaddr2 params nic=eth4\nprimitive ip @t params ip=10.77.0.50\nclone c ip\n"),
			want: in(shared, "interface: eth4")},
		{name: "an unknown address agent", files: in("primitive ip ocf:x:ns_IPaddr2 params addr=10.77.0.50\n"),
			want: in("! f1.conf:1: ip has the agent ns_IPaddr2")},
		{name: "data that no constraint names", files: in(clonedIP + "primitive d drbd\n"), want: in(shared, "No constraint ties")},
		{name: "fencing passwords", files: in(clonedIP + "primitive f stonith:ipmi params passwd=sesame\n"), not: in("sesame")},
		{name: "shell variables", files: in("V=10.77.0.5\nV2=10.77.0.50\n" + strings.Replace(rule, "10.77.0.50", `"$V2"`, 1)), want: in(shared)},
		{name: "an unknown match", files: in(rule + " -m iprange --src-range 10.0.0.1-10.0.0.9"), want: in("--src-range"), not: in(shared)},
		{name: "a deleted rule", files: in(strings.Replace(rule, "-A", "-D", 1)), not: in(shared)},
		{name: "overlapping ports", files: in(rule + " -p tcp --dport 80:90\n" + rule + " -p tcp --dport 85:"), want: in("[tcp/80-65535]")},
		{name: "an interface without a length", files: in("n1 IPaddr::10.77.0.50/eth2/10.77.0.255\n"), want: in(shared, "interface: eth2")},
		{name: "a broadcast address is no interface", files: in("n1 IPaddr::10.77.0.50/24/10.77.0.255\n"), want: in("interface: eth0 ")},
		{name: "ha.cf", files: in("n1 IPaddr::10.77.0.50\n", "ucast eth0 10.77.0.2\nping 10.77.0.254\n"), want: in(shared), not: in("address: 10.77.0.2")},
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
		"a database in heartbeat":   in("n1 IPaddr::10.77.0.50 mysqld\n"),
		"an address of one machine": in("primitive ip IPaddr2 params ip=10.77.0.50\n"),
		"FTP":                       in(virtual("21", "lb_algo fo", "")),
		"a database on one machine": in(clonedIP + "primitive m systemd:mariadb\ncolocation a inf: m ips\n"),
		"a database as router_id":   in("global_defs {\n router_id mysql_1\n}\n" + instance("")),
		"a promoted server":         in(clonedIP + "primitive db pgsql\nms m db\ncolocation a inf: ips m:Master\n"),
		"the same in XML":           in(cib),
		"a tracked database":        in(script(`script "pidof mysqld"`)),
		"a check for the primary":   in(script(`script "curl -f http://localhost:8008/primary"`)),
		"a promoting script":        in(instance("notify_master /usr/local/bin/redis-promote")),
		"one real server each": in("virtual_server 10.77.0.50 3306 {\n real_server 10.77.0.1 3306 {\n}\n}\n",
			"virtual_server 10.77.0.50 3306 {\n real_server 10.77.0.2 3306 {\n}\n}\n"),
		"the failover scheduler": in(virtual("80", "lb_algo fo", "")),
		"a fallback database":    in("virtual=10.77.0.50:5432\n\treal=10.77.0.1 gate\n\tfallback=10.77.0.2\n"),
		"a stick table":          in(listen("3306", "stick-table type ip size 1\n stick on dst", "")),
	} {
		rows = append(rows, importCase{name: name, files: files, want: in(shared, one, "witness"),
			not: in("local_clients", "all nodes serve it:", "Earshot refuses", "!")})
	}
	for name, files := range map[string][]string{
		"a disk in heartbeat":        in("n1 IPaddr::10.77.0.50 drbddisk::r0\n"),
		"a disk, and a director":     in("n1 IPaddr::10.77.0.50 drbddisk::r0\n", director("80", "")),
		"a disk in the group":        in("primitive ip IPaddr2 params ip=10.77.0.50 clusterip_hash=sourceip\n" + disk + "group g fs ip\n"),
		"a disk, by two constraints": in(clonedIP + disk + "primitive w apache\ncolocation a inf: w ips\ncolocation b inf: w fs\n"),
		"a database before its disk": in("primitive m systemd:mariadb\n" + clonedIP + disk + "colocation a inf: m ips\ncolocation b inf: m fs\n"),
		"a script for DRBD":          in(instance(`notify_master "/sbin/drbdadm primary r0"`)),
		"a database that is mounted": in(instance("notify_master \"/bin/mount /var/lib/mysql\"")),
		"a database on a gateway":    in(instance("notify_master /bin/redis-promote\nvirtual_routes {\n src 10.77.0.50 0.0.0.0/0 via 10.77.0.9\n}")),
		"a gateway in Pacemaker":     in("primitive ip IPaddr2 params ip=10.77.0.50\nprimitive r Route\ngroup g ip r\n"),
	} {
		rows = append(rows, importCase{name: name, files: files, want: in("writ"), not: in(shared, "  active: one")})
	}
	notify := "notify_master /bin/redis-up\nnotify_backup /bin/down\nnotify_fault /bin/broken\nnotify /bin/any"
	runCases(t, append(rows,
		importCase{name: "beside a balanced service", files: in(virtual("3306", "lb_algo fo", "") + virtual("80", "", "")),
			want: in("#   ports: [tcp/3306]", "\n    ports: [tcp/80]"), not: in(one)},
		importCase{name: "each notify script", files: in(instance(notify)), want: in(
			"is active. It may run twice in a row\n    #   f1.conf:6  notify_master /bin/redis-up\n",
			"stop. It may run twice in a row\n    #   f1.conf:7  notify_backup /bin/down\n    #   f1.conf:8  notify_fault /bin/broken\n",
			"for one role\n    #   f1.conf:9  notify /bin/any\n"), not: in("every node is active")},
		importCase{name: "scripts of equal peers", files: in(instance("notify_master /bin/up")), want: in("every node is active"), not: in(one, "EARSHOT_ROLE")},
		importCase{name: "a sync group with a writer", files: in("vrrp_sync_group G {\n group {\n VI\n mysql\n }\n notify_master /bin/up\n}\n" + instance("") +
			"vrrp_instance mysql {\n interface eth0\n virtual_ipaddress {\n 10.77.0.51/24\n }\n}\n"), want: in(one, "EARSHOT_ROLE", "follows: vi"),
			not: in("every node is active")},
		importCase{name: "two addresses of an instance",
			files: in("vrrp_instance mysql {\n interface eth0\n virtual_ipaddress {\n 10.77.0.51/24\n 10.77.0.52/24\n }\n}\n"),
			want:  in("role_by: earshot", "follows: mysql\n")},
		importCase{name: "a group of Pacemaker",
			files: in("primitive ip IPaddr2 params ip=10.77.0.50\nprimitive ip2 IPaddr2 params ip=10.77.0.51\nprimitive a nginx\ngroup g ip ip2 a\n"),
			want:  in("role_by: hook", "follows: ip\n")},
		importCase{name: "addresses that moved apart", files: in("primitive ip IPaddr2 params ip=10.77.0.50\nprimitive ip2 IPaddr2 params ip=10.77.0.51\n"),
			want: in(one), not: in("follows:")},
		importCase{name: "what heartbeat started", files: in("n1 IPaddr::10.77.0.50 mysqld\n"), want: in("all nodes\n    #   f1.conf:1  mysqld"),
			not: in("at boot")},
		importCase{name: "what Pacemaker started", files: in("primitive ip IPaddr2 params ip=10.77.0.50\nprimitive a asterisk\ngroup g ip a\n"),
			want: in(one, "all nodes\n    #   f1.conf:2  primitive a asterisk"), not: in("at boot")},
		importCase{name: "a standby has no address to test", files: in(listen("3306", "stick-table type ip size 1\n stick on dst", "")),
			want: in("check: {socket: tcp/3306}")},
		importCase{name: "HAProxy finds the primary", files: in(listen("5432", "option httpchk", "check port 8008")), want: in("keep it"),
			not: in("replaces HAProxy")},
		importCase{name: "apart from the disk", files: in(clonedIP + disk + "colocation a -inf: ips fs\n"), want: in(shared), not: in(one)},
		importCase{name: "a cluster file system", files: in(clonedIP + disk + "clone f fs\ncolocation a inf: ips f\n"), want: in(shared), not: in(one)},
	))
}

func TestAVirtualIPIsNoGateway(t *testing.T) {
	inner := strings.NewReplacer("VI", "VI2", "eth0", "eth1", "10.77.0.50", "10.78.0.50").Replace(instance(""))
	var rows []importCase
	for name, files := range map[string][]string{
		"routes":           in(instance("virtual_routes {\n src 10.77.0.50 0.0.0.0/0 via 10.77.0.9\n}")),
		"SNAT":             in("-A INPUT -d 10.77.0.50 -j CLUSTERIP\n-A POSTROUTING -j SNAT --to-source 10.77.0.50\n"),
		"a next hop":       in("static_routes {\n 0.0.0.0/0 via 10.77.0.50\n}\n" + instance("")),
		"IPsrcaddr":        in("n1 IPaddr::10.77.0.50 IPsrcaddr::10.77.0.50\n"),
		"a Route resource": in(clonedIP + "primitive r Route params source=10.77.0.50\n"),
	} {
		rows = append(rows, importCase{name: name, files: files, want: in("# " + maybeGateway), not: in(shared)})
	}
	runCases(t, append(rows,
		importCase{name: "HAProxy's source", files: in(listen("80", "", "source 10.77.0.50")), want: in(shared, "    # "+maybeGateway)},
		importCase{name: "a web server on two interfaces", files: in(script(`script "pidof nginx"`) + inner),
			want: in(shared, maybeGateway+"\n    #   f1.conf:16  10.78.0.50")},
		importCase{name: "behind NAT", files: in("virtual_server 10.78.0.50 80 {\n real_server 10.77.0.1 80 {\n}\n}\n" + instance("") + inner),
			want: in("no gateway"), not: in(shared)},
		importCase{name: "a web server", files: in(script(`script "pidof nginx"`)), want: in(shared), not: in("gateway")},
	))
}

func TestWhatTheOldToolGuaranteedIsKept(t *testing.T) {
	ike := func(body string) string {
		return virtual("500", "protocol UDP\n"+body, "") + virtual("4500", "protocol UDP\n"+body, "")
	}
	elsewhere := strings.NewReplacer("10.77.0.50", "10.77.0.51", "10.77.0.1", "10.77.0.3", "10.77.0.2", "10.77.0.4").Replace
	closed, groups, retry := "\n    other_ports: closed", "only these machines served it", "repeats a failed check"
	runCases(t, []importCase{
		{name: "LVS passes one port", files: in(virtual("80", "", "")), want: in(closed)},
		{name: "so does ldirectord", files: in("virtual=10.77.0.50:80\n\treal=10.77.0.1 gate\n"), want: in(closed)},
		{name: "and HAProxy", files: in(listen("25", "", "")), want: in(closed)},
		{name: "LVS passes all ports", files: in(virtual("0", "", "")), want: in(shared), not: in("other_ports")},
		{name: "VRRP passes all ports", files: in(instance("")), want: in(shared), not: in("other_ports", "local_clients")},
		{name: "passive FTP has unknown ports", files: in(virtual("21", "", "") + virtual("80", "", "")), want: in("every port of the real servers is open"),
			not: in(closed)},
		{name: "groups of servers", files: in(virtual("80", "", "") + elsewhere(virtual("80", "", ""))), want: in(groups, "10.77.0.3 10.77.0.4")},
		{name: "one group", files: in(virtual("80", "", "") + virtual("443", "", "")), want: in("ports: [tcp/443]"), not: in(groups)},
		{name: "a source hash keeps ports together", files: in(ike("lb_algo sh")), want: in("ports: [udp/500, udp/4500]", "hash: sourceip\n"),
			not: in("IKE needs")},
		{name: "with all their checks", files: in(virtual("80", "lb_algo mh", "TCP_CHECK {\n}") + virtual("443", "lb_algo mh", "TCP_CHECK {\n}")),
			want: in("ports: [tcp/80, tcp/443]", "127.0.0.1:80", "127.0.0.1:443")},
		{name: "other schedulers do not", files: in(ike("lb_algo rr")), want: in("ports: [udp/500]", "IKE needs")},
		{name: "a backup reaches the master", files: in(script(`script "pidof nginx"`)), want: in("\n    local_clients: redirect")},
		{name: "a quick retry", files: in(virtual("80", "delay_loop 6", "TCP_CHECK {\n}")), want: in(retry)},
		{name: "the address that was checked", files: in(virtual("80", "", "TCP_CHECK {\n}")), want: in("write this-node")},
		{name: "HAProxy's queue", files: in("listen db\n\tbind 10.77.0.50:25\n\tserver a 10.77.0.1:25 maxconn 9\n\tserver b 10.77.0.2:25\n"),
			want: in("queued clients beyond maxconn")},
		{name: "a hidden address", files: in("primitive ip IPaddr2 params ip=10.77.0.50 nic=lo\nclone ips ip\n"), want: in("hidden address of an LVS real server"),
			not: in("interface: lo", "listen: lo")},
		{name: "no retry", files: in(virtual("80", "delay_loop 6", "TCP_CHECK {\n retry 0\n}")), want: in(shared), not: in(retry)},
		{name: "the match cluster", files: in("iptables -A PREROUTING -t mangle -d 10.77.0.50 -m cluster --cluster-total-nodes 2 -j MARK --set-mark 1\n"),
			want: in("rules with the match cluster"), not: in("heartbeat")},
	})
}
