package importer

import (
	"fmt"
	"strings"
	"testing"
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
				if !strings.Contains(all, want) {
					t.Errorf("missing: %s", want)
				}
			}
			for _, not := range c.not {
				if strings.Contains(all, not) {
					t.Errorf("unwanted: %s", not)
				}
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
		{"track_process", in("vrrp_track_process p {\n process /usr/sbin/nginx\n}\n" + instance("track_process {\n p\n}")), in("check: {process: nginx}"), in("not needed")},
		{"Postfix's master is no primary", in(script(`script "killall -0 master"`)), in("process: master"), in("\n    role_by: database", "select a primary")},
		{"a script that asks for the primary", in(script(`script "redis-cli role | grep master"`)), in("\n    role_by: database"), nil},
		{"another interface", in(instance("track_interface {\n eth1\n}")), in(`file: "/sys/class/net/eth1/operstate"`), in("watches")},
		{"the own interface", in(instance("track_interface {\n eth0\n}")), in("watches"), in("operstate")},
		{"a script has its interval as timeout", in(script("script /bin/probe\n interval 5")), in("interval: 5s, timeout: 5s, fall: 1, rise: 1"), nil},
		{"a test of keepalived", in(script(`script "pidof keepalived"`)), in("tests keepalived itself"), in("process:", "exec:")},
		{"a script in keepalived's folder", in(script(`script "/etc/keepalived/status.sh"`)), in(`exec: "/etc/keepalived/status.sh"`), nil},
		{"a path is no pid file", in(script(`script "/bin/pidof /usr/sbin/nginx"`)), in("process: nginx"), nil},
		{"reverse", in(script("script /bin/probe\n weight 0 reverse")), in(`status: "1-255"`), nil},
		{"reverse of a process", in(script("script \"killall -0 backup\"\n weight 0 reverse")), in(`exec: "pidof backup", status: "1-255"`), nil},
		{"noreverse", in("vrrp_script s {\n script /bin/probe\n weight 0 reverse\n}\n" + instance("track_script {\n s weight 0 noreverse\n}")), in("exec:"), in("status:")},
		{"user", in(script("script /bin/probe\n user nobody")), in("run as root", "user nobody"), nil},
		{"hosts", in(script("@a script /bin/x\n@b script /bin/y")), in(`    check: {exec: "/bin/x"`, `  check: {exec: "/bin/y"`), in(`    check: {exec: "/bin/y"`)},
		{"other hosts", in(instance("unicast_peer {\n@^a 10.77.0.1\n@^b 10.77.0.2\n}")), in("peers: [10.77.0.2, 10.77.0.1]"), nil},
		{"whole names of parameters", in("$VIP=10.77.0.5\n$VIP2=10.77.0.77\n" + strings.Replace(instance(""), "10.77.0.50/24", "$VIP2", 1)), in("address: 10.77.0.77\n"), nil},
		{"parameters of several lines, in a loop", in("$I= \\\nvrrp_instance v${N} { \\\n virtual_ipaddress { \\\n 10.77.0.${N} \\\n } \\\n}\n~SEQ(N, 50, 2, 54) $I\n~LST(N, 60) $I # not $I\n"),
			in("v50:", "v52:", "address: 10.77.0.54", "v60:"), in("v51", "!")},
		{"a parameter that refers to itself", in("$A=$A\n" + instance("$A")), in("without end"), nil},
		{"a comment inside a word", in(strings.Replace(instance(""), "eth0", "eth3#front", 1)), in("interface: eth3\n"), nil},
		{"a comment is not continued", in("# C:\\\n" + instance("")), in(shared), nil},
		{"a sync group's script", in("vrrp_script s {\n script /bin/probe\n}\nvrrp_sync_group g {\n group {\n VI\n }\n track_script {\n s\n }\n}\n" + instance("")), in("exec:"), in("does not know")},
		{"each node's own script", in(script("script /bin/x"), script("script /bin/y")), in(`    check: {exec: "/bin/x"`, "f2.conf:7  check: {exec: \"/bin/y\""), nil},
		{"only includes", in("global_defs {\n}\ninclude conf.d/*.vrrp\n"), in("it includes conf.d/*.vrrp"), in("nothing in it")},
		{"an include inside a block", in("$P=81\n"+virtual("80", "include /etc/keepalived/f2.conf", ""), "real_server 10.77.0.3 80 {\n TCP_CHECK {\n connect_port $P\n}\n}\n"),
			in("peers: [10.77.0.3, ", "127.0.0.1:81"), nil},
		{"an included line", in(instance("include f2.conf"), "unicast_src_ip 10.77.0.1\n"), in("peers: [10.77.0.1]"), in("address: 10.77.0.1")},
		{"a tracked FTP server", in(script(`script "pidof vsftpd"`)), in("move_when: idle"), nil},
		{"SMTP hosts", in(virtual("25", "", "SMTP_CHECK {\n host {\n connect_port 26\n}\n host {\n connect_port 27\n}\n}")), in("127.0.0.1:26", "does not know"), in("a later line")},
		{"passwords stay out", in(instance("authentication {\n auth_pass open sesame\n}")), in("auth_pass"), in("sesame", "open")},
		{"SMTP on 587", in(virtual("587", "", "SMTP_CHECK {\n}")), in(`banner: smtp, address: "127.0.0.1:587", interval: 1m0s, timeout: 5s`), nil},
		{"each tests its own server", in(virtual("80", "", "MISC_CHECK {\n misc_path \"/bin/probe SERVER 10.77.0.11\"\n misc_timeout 20\n}")),
			in(`"/bin/probe 127.0.0.1 10.77.0.11"`, "timeout: 20s, fall: 1"), in("differs")},
		{"inherited times", in(virtual("80", "delay_loop 6\n connect_timeout 3\n retry 4\n virtualhost shop", "HTTP_GET {\n url {\n path /a\n}\n url {\n path /b\n regex ok\n}\n}")),
			in(`/a", host: shop, interval: 6s, timeout: 3s, fall: 5`, `/b", host: shop, expect: "/ok/"`), nil},
		{"DNS asks for a SOA", in(virtual("53", "protocol UDP", "DNS_CHECK {\n}")), in(`name: ".", type: "SOA"`, "udp/53"), nil},
		{"persistence without a number", in(virtual("80", "persistence_timeout", "")), in("hash: sourceip\n"), nil},
		{"source hashing", in(virtual("80", "lb_algo sh", "")), in("hash: sourceip\n"), nil},
		{"IPv6 granularity 128", in("virtual_server fd00::50 80 {\n persistence_timeout 9\n persistence_granularity 128\n}\n"), in("hash: sourceip\n"), in("prefix")},
		{"IPv6 granularity 64", in("virtual_server fd00::50 80 {\n persistence_timeout 9\n persistence_granularity 64\n}\n"), in("prefix: 64"), nil},
		{"FTP", in(virtual("21", "", "")), in("hash: sourceip\n", "move_when: idle"), in("passive")},
		{"FTP beside another service", in(virtual("21", "", "") + virtual("80", "", "")), in("passive ports"), nil},
		{"a range in a group", in("virtual_server_group g {\n 10.77.0.50-51 80\n}\nvirtual_server group g {\n}\n"), in(shared, "address: 10.77.0.51"), nil},
		{"directors are no nodes", in(virtual("80", "", "") + instance("unicast_src_ip 10.77.0.9")), in("peers: [10.77.0.1, 10.77.0.2]"), nil},
		{"servers in another subnet", in(strings.ReplaceAll(virtual("80", "", ""), "10.77.0.2", "10.78.0.2") + instance("")), in("outside 10.77.0.0/24"), nil},
		{"a tunnel to one server", in(virtual("80", "", "lvs_method TUN")), in("tunnels"), in(shared)},
	})
}

func director(port, body string) string {
	return fmt.Sprintf("virtual=10.77.0.50:%s\n\treal=10.77.0.1->10.77.0.2:%s gate\n\t%s\n", port, port, strings.ReplaceAll(body, "\n", "\n\t"))
}

func TestLdirectord(t *testing.T) {
	runCases(t, []importCase{
		{"FTP", in(director("21", "service=ftp")), in("hash: sourceip\n", "move_when: idle", "banner: ftp"), nil},
		{"FTP on another port", in(director("2121", "service=ftp")), in("hash: sourceip\n", `address: "127.0.0.1:2121"`), nil},
		{"SMTP on 587", in(director("587", "")), in(`banner: smtp, address: "127.0.0.1:587"`), nil},
		{"MySQL on 3307", in(director("3307", "service=mysql")), in(`banner: mysql, address: "127.0.0.1:3307"`), nil},
		{"53 is UDP and DNS", in(director("53", `request="example.org"`)), in("udp/53", `dns: 127.0.0.1, name: "example.org"`), in("tcp/53")},
		{"service does not choose the protocol", in(director("5353", "service=dns\nrequest=\"192.0.2.9\"")), in("tcp/5353", `"9.2.0.192.in-addr.arpa", type: "PTR", transport: tcp`), nil},
		{"checkcommand has four arguments", in(director("80", "checktype=external\ncheckcommand=/bin/probe")), in(`"/bin/probe 10.77.0.50 80 127.0.0.1 80", interval: 10s, timeout: 5s`), nil},
		{"receive is taken as it is", in(director("80", `receive="OK \d+" # a "comment"`)), in(`expect: "/OK \\d+/"`, "redirects: true", "timeout: 30s"), nil},
		{"a global key after a service", in(director("80", "") + director("81", "checktype=connect\nchecktimeout=7") + "negotiatetimeout=4\n"), in("true, interval: 10s, timeout: 4s", `:81", interval: 10s, timeout: 7s`), nil},
		{"the request of a server", in("virtual=10.77.0.50:80\n\treal=10.77.0.1:80 gate 2 \"own.html\", \"I am\"\n"), in("/own.html", `"/I am/"`), nil},
		{"a pattern that Earshot refuses", in(director("80", `receive="a(?=b)"`)), in("because Earshot refuses it", "has no health check", shared), nil},
		{"a fallback server", in(director("80", "fallback=127.0.0.1:80 gate")), in("fallback: refuse"), in("does not know")},
		{"a weaker check", in(director("389", "login=\"cn=x\"\npasswd=\"sesame\"")), in("only tests that the port", "does not use it"), in("sesame")},
		{"with heartbeat", in(director("80", ""), "n1 IPaddr::10.77.0.50/24/eth3 ldirectord::f1.conf\n"), in(shared+"/24", "interface: eth3", "tcp/80"), in("!", "one machine")},
	})
}

// listen is a proxy with two servers. Each has these options.
func listen(port, body, options string) string {
	return fmt.Sprintf("listen p\n bind 10.77.0.50:%s\n %s\n server a 10.77.0.1:%[1]s %[3]s\n server b 10.77.0.2:%[1]s %[3]s\n", port, body, options)
}

func TestHAProxy(t *testing.T) {
	replaced, kept := in("replaces HAProxy"), in("keep it, on every node")
	rows := []importCase{
		{"it is checked where it listens", in(listen("80", "mode http", "")), in(`check: {tcp: "10.77.0.50:80"}`), replaced},
		{"defaults are inherited", in("defaults\n balance source\n option httpchk GET /up\n default-server check inter 5s\n" + listen("80", "", "")),
			in("replaces HAProxy", "hash: sourceip\n", `/up", status: "200-399", interval: 5s, timeout: 5s, fall: 3`), in("left to HAProxy")},
		{"later defaults do not count", in("defaults\n mode http\n" + listen("80", "cookie S insert", "") + "defaults\n mode tcp\n"), kept, in("replaces HAProxy", "not needed")},
		{"defaults begin anew", in("defaults\n mode http\n balance source\ndefaults\n" + listen("80", "", "")), in("replaces HAProxy", "sourceip-sourceport"), nil},
		{"named defaults", in("defaults a\n balance source\ndefaults b from a\ndefaults c\n mode http\n" + strings.Replace(listen("80", "", ""), "listen p", "listen p from b", 1)),
			in("replaces HAProxy", "hash: sourceip\n"), nil},
		{"a backend has its own defaults", in("frontend f\n bind 10.77.0.50:80\n default_backend b\ndefaults\n mode http\nbackend b\n server a 10.77.0.1\n"), kept, replaced},
		{"a frontend without servers", in("frontend f\n bind 10.77.0.50:80\n mode http\n redirect scheme https\n"), in(shared), replaced},
		{"accept-proxy", in(strings.Replace(listen("80", "", ""), ":80\n", ":80 accept-proxy\n", 1)), kept, replaced},
		{"SMTP on 587", in(listen("587", "option smtpchk EHLO a", "check")), in(`banner: smtp, address: "127.0.0.1:587"`), nil},
		{"MySQL on 3307", in(listen("3307", "option mysql-check user u", "check")), in(`banner: mysql, address: "127.0.0.1:3307"`), nil},
		{"Host", in(listen("80", "option httpchk\n http-check send meth GET uri /up ver HTTP/1.1 hdr Host shop.example\n timeout check 4s", "check")),
			in(`/up", host: "shop.example", status: "200-399", interval: 2s, timeout: 4s`), nil},
		{"Host in the version", in(listen("80", `option httpchk HEAD / HTTP/1.1\r\nHost:\ shop.example`, "check")), in(`host: "shop.example", method: HEAD`), nil},
		{"FTP", in(listen("21", "", "")), in("hash: sourceip\n", "move_when: idle"), nil},
		{"OPTIONS is the default", in(listen("80", "option httpchk /up", "check port 81")), in(`:81/up", method: OPTIONS`), nil},
		{"statuses", in(listen("80", "option httpchk\n http-check expect ! rstatus ^5\n http-check expect status 200,400-599", "check")), in(`status: "200,400-499"`), nil},
		{"variables", in("global\n setenv A 10.77.0.50\n" + strings.Replace(listen("80", "", ""), "10.77.0.50:80", `"${A}:${P-80}"`, 1)), in(shared, "tcp/80", "default of a variable"), nil},
		{"an unknown port", in("listen p\n bind 10.77.0.50:${P}\n server a 10.77.0.1\n"), in("! f1.conf:2"), in(shared)},
		{"disabled", in(listen("80", "disabled", "")), nil, in(shared)},
		{"what HAProxy keeps is needed", in(listen("80", "mode http", "maxconn 9")), kept, in("not needed")},
		{"a local proxy needs HAProxy", in(listen("80", "", "") + "listen l\n bind 127.0.0.1:81\n server a 10.77.0.1\n"), in("replaces HAProxy", "keep HAProxy running"), nil},
		{"an address goes before a wildcard", in(instance(""), "frontend w\n bind :80,:443\nfrontend a\n bind 10.77.0.50:443\n"), in("[tcp/80]", "[tcp/443]"), in("!")},
		{"local servers", in("listen p\n bind 10.77.0.50:80\n server a 127.0.0.1:80\n"), kept, replaced},
		{"global", in("global\n lua-load x.lua\n" + listen("80", "", "")), in("lua-load"), replaced},
		{"a condition", in(".if defined(X)\n" + listen("80", "", "") + ".endif\n"), in("not evaluated"), replaced},
		{"with keepalived", in(script(`script "killall -0 haproxy"`), "frontend f\n mode http\n bind *:80\n bind *:443\n use_backend b\n"),
			in(shared+"/24", "[tcp/80, tcp/443]", `check: {tcp: "127.0.0.1:80"}`, "port covers this", "disable --now keepalived", "keep HAProxy running"), in("does not know", "disable --now haproxy")},
		{"replaced, with keepalived", in(listen("80", "", "check"), script(`script "killall -0 haproxy"`)), in(shared+"/24", `check: {tcp: "127.0.0.1:80", int`, "tested the load balancer"), nil},
	}
	for _, line := range []string{"option tcp-check\n tcp-check expect string master", "option ssl-hello-chk", "balance first", "balance hdr(host)", "source 10.77.0.50",
		"tcp-request connection reject", "option httpchk\n http-check send hdr X-Key 1", "option httpchk\n http-check expect ! string down", "option external-check"} {
		rows = append(rows, importCase{line, in(listen("8000", line, "check")), kept, replaced})
	}
	for _, option := range []string{"send-proxy", "send-proxy-v2", "ssl", "backup", "disabled", "weight 0", "addr 10.77.0.9", "agent-check", "check-ssl", "track a/b"} {
		rows = append(rows, importCase{option, in(listen("8000", "", "check "+option)), kept, replaced},
			importCase{"default " + option, in("defaults\n default-server " + option + "\n" + listen("8000", "", "check")), kept, replaced})
	}
	runCases(t, rows)
}

const clonedIP = "primitive ip IPaddr2 params ip=10.77.0.50 cidr_netmask=255.255.255.0\nclone ips ip\n"

func TestOtherFormats(t *testing.T) {
	const rule = "iptables -A INPUT -d 10.77.0.50 -j CLUSTERIP --new"
	runCases(t, []importCase{
		{"the default of clusterip_hash", in(clonedIP), in(shared+"/24", "hash: sourceip-sourceport"), nil},
		{"a hash without a clone", in("primitive ip IPaddr2 params ip=10.77.0.50 clusterip_hash=sourceip\n"), in("\n    active: one"), in("hash:")},
		{"a stopped clone", in(strings.Replace(clonedIP, "ips ip", "ips ip meta target-role=Stopped", 1)), in("stopped"), in(shared)},
		{"a template", in("rsc_template t IPaddr2 params nic=eth4\nprimitive ip @t params ip=10.77.0.50\nclone c ip\n"), in(shared, "interface: eth4"), nil},
		{"an unknown address agent", in("primitive ip ocf:x:ns_IPaddr2 params addr=10.77.0.50\n"), in("! f1.conf:1: ip has the agent ns_IPaddr2"), nil},
		{"data that no constraint names", in(clonedIP + "primitive d drbd\n"), in(shared, "No constraint ties"), nil},
		{"fencing passwords", in(clonedIP + "primitive f stonith:ipmi params passwd=sesame\n"), nil, in("sesame")},
		{"shell variables", in("V=10.77.0.5\nV2=10.77.0.50\n" + strings.Replace(rule, "10.77.0.50", `"$V2"`, 1)), in(shared), nil},
		{"an unknown match", in(rule + " -m iprange --src-range 10.0.0.1-10.0.0.9"), in("--src-range"), in(shared)},
		{"a deleted rule", in(strings.Replace(rule, "-A", "-D", 1)), nil, in(shared)},
		{"overlapping ports", in(rule + " -p tcp --dport 80:90\n" + rule + " -p tcp --dport 85:"), in("[tcp/80-65535]"), nil},
		{"an interface without a length", in("n1 IPaddr::10.77.0.50/eth2/10.77.0.255\n"), in(shared, "interface: eth2"), nil},
		{"a broadcast address is no interface", in("n1 IPaddr::10.77.0.50/24/10.77.0.255\n"), in("interface: eth0 "), nil},
		{"ha.cf", in("n1 IPaddr::10.77.0.50\n", "ucast eth0 10.77.0.2\nping 10.77.0.254\n"), in(shared), in("address: 10.77.0.2")},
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
		rows = append(rows, importCase{name, files, in(shared, one, "witness"), in("local_clients", "all nodes serve it:", "Earshot refuses", "!")})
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
		rows = append(rows, importCase{name, files, in("writ"), in(shared, "  active: one")})
	}
	notify := "notify_master /bin/redis-up\nnotify_backup /bin/down\nnotify_fault /bin/broken\nnotify /bin/any"
	runCases(t, append(rows,
		importCase{"beside a balanced service", in(virtual("3306", "lb_algo fo", "") + virtual("80", "", "")), in("#   ports: [tcp/3306]", "\n    ports: [tcp/80]"), in(one)},
		importCase{"each notify script", in(instance(notify)), in(
			"is active. It may run twice in a row\n    #   f1.conf:6  notify_master /bin/redis-up\n",
			"stop. It may run twice in a row\n    #   f1.conf:7  notify_backup /bin/down\n    #   f1.conf:8  notify_fault /bin/broken\n",
			"for one role\n    #   f1.conf:9  notify /bin/any\n"), in("every node is active")},
		importCase{"scripts of equal peers", in(instance("notify_master /bin/up")), in("every node is active"), in(one, "EARSHOT_ROLE")},
		importCase{"a sync group with a writer", in("vrrp_sync_group G {\n group {\n VI\n mysql\n }\n notify_master /bin/up\n}\n" + instance("") +
			"vrrp_instance mysql {\n interface eth0\n virtual_ipaddress {\n 10.77.0.51/24\n }\n}\n"), in(one, "EARSHOT_ROLE", "follows: vi"), in("every node is active")},
		importCase{"two addresses of an instance", in("vrrp_instance mysql {\n interface eth0\n virtual_ipaddress {\n 10.77.0.51/24\n 10.77.0.52/24\n }\n}\n"),
			in("role_by: earshot", "follows: mysql\n"), nil},
		importCase{"a group of Pacemaker", in("primitive ip IPaddr2 params ip=10.77.0.50\nprimitive ip2 IPaddr2 params ip=10.77.0.51\nprimitive a nginx\ngroup g ip ip2 a\n"),
			in("role_by: hook", "follows: ip\n"), nil},
		importCase{"addresses that moved apart", in("primitive ip IPaddr2 params ip=10.77.0.50\nprimitive ip2 IPaddr2 params ip=10.77.0.51\n"), in(one), in("follows:")},
		importCase{"what heartbeat started", in("n1 IPaddr::10.77.0.50 mysqld\n"), in("all nodes\n    #   f1.conf:1  mysqld"), in("at boot")},
		importCase{"what Pacemaker started", in("primitive ip IPaddr2 params ip=10.77.0.50\nprimitive a asterisk\ngroup g ip a\n"),
			in(one, "all nodes\n    #   f1.conf:2  primitive a asterisk"), in("at boot")},
		importCase{"a standby has no address to test", in(listen("3306", "stick-table type ip size 1\n stick on dst", "")), in("check: {socket: tcp/3306}"), nil},
		importCase{"HAProxy finds the primary", in(listen("5432", "option httpchk", "check port 8008")), in("keep it"), in("replaces HAProxy")},
		importCase{"apart from the disk", in(clonedIP + disk + "colocation a -inf: ips fs\n"), in(shared), in(one)},
		importCase{"a cluster file system", in(clonedIP + disk + "clone f fs\ncolocation a inf: ips f\n"), in(shared), in(one)},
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
		rows = append(rows, importCase{name, files, in("# " + maybeGateway), in(shared)})
	}
	runCases(t, append(rows,
		importCase{"HAProxy's source", in(listen("80", "", "source 10.77.0.50")), in(shared, "    # "+maybeGateway), nil},
		importCase{"a web server on two interfaces", in(script(`script "pidof nginx"`) + inner), in(shared, maybeGateway+"\n    #   f1.conf:16  10.78.0.50"), nil},
		importCase{"behind NAT", in("virtual_server 10.78.0.50 80 {\n real_server 10.77.0.1 80 {\n}\n}\n" + instance("") + inner), in("no gateway"), in(shared)},
		importCase{"a web server", in(script(`script "pidof nginx"`)), in(shared), in("gateway")},
	))
}

func TestWhatTheOldToolGuaranteedIsKept(t *testing.T) {
	ike := func(body string) string {
		return virtual("500", "protocol UDP\n"+body, "") + virtual("4500", "protocol UDP\n"+body, "")
	}
	elsewhere := strings.NewReplacer("10.77.0.50", "10.77.0.51", "10.77.0.1", "10.77.0.3", "10.77.0.2", "10.77.0.4").Replace
	closed, groups, retry := "\n    other_ports: closed", "only these machines served it", "repeats a failed check"
	runCases(t, []importCase{
		{"LVS passes one port", in(virtual("80", "", "")), in(closed), nil},
		{"so does ldirectord", in("virtual=10.77.0.50:80\n\treal=10.77.0.1 gate\n"), in(closed), nil},
		{"and HAProxy", in(listen("25", "", "")), in(closed), nil},
		{"LVS passes all ports", in(virtual("0", "", "")), in(shared), in("other_ports")},
		{"VRRP passes all ports", in(instance("")), in(shared), in("other_ports", "local_clients")},
		{"passive FTP has unknown ports", in(virtual("21", "", "") + virtual("80", "", "")), in("every port of the real servers is open"), in(closed)},
		{"groups of servers", in(virtual("80", "", "") + elsewhere(virtual("80", "", ""))), in(groups, "10.77.0.3 10.77.0.4"), nil},
		{"one group", in(virtual("80", "", "") + virtual("443", "", "")), in("ports: [tcp/443]"), in(groups)},
		{"a source hash keeps ports together", in(ike("lb_algo sh")), in("ports: [udp/500, udp/4500]", "hash: sourceip\n"), in("IKE needs")},
		{"with all their checks", in(virtual("80", "lb_algo mh", "TCP_CHECK {\n}") + virtual("443", "lb_algo mh", "TCP_CHECK {\n}")),
			in("ports: [tcp/80, tcp/443]", "127.0.0.1:80", "127.0.0.1:443"), nil},
		{"other schedulers do not", in(ike("lb_algo rr")), in("ports: [udp/500]", "IKE needs"), nil},
		{"a backup reaches the master", in(script(`script "pidof nginx"`)), in("\n    local_clients: redirect"), nil},
		{"a quick retry", in(virtual("80", "delay_loop 6", "TCP_CHECK {\n}")), in(retry), nil},
		{"the address that was checked", in(virtual("80", "", "TCP_CHECK {\n}")), in("write this-node"), nil},
		{"HAProxy's queue", in("listen db\n\tbind 10.77.0.50:25\n\tserver a 10.77.0.1:25 maxconn 9\n\tserver b 10.77.0.2:25\n"), in("queued clients beyond maxconn"), nil},
		{"a hidden address", in("primitive ip IPaddr2 params ip=10.77.0.50 nic=lo\nclone ips ip\n"), in("hidden address of an LVS real server"), in("interface: lo", "listen: lo")},
		{"no retry", in(virtual("80", "delay_loop 6", "TCP_CHECK {\n retry 0\n}")), in(shared), in(retry)},
		{"the match cluster", in("iptables -A PREROUTING -t mangle -d 10.77.0.50 -m cluster --cluster-total-nodes 2 -j MARK --set-mark 1\n"),
			in("rules with the match cluster"), in("heartbeat")},
	})
}
