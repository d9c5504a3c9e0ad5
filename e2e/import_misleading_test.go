package e2e

import (
	"fmt"
	"strings"
)

// misleadingShapes have a name or a number that suggests something else, or need a step that no config can do.
func misleadingShapes() map[string]oldCluster {
	const (
		pair = "node 1: n1\nnode 2: n2\nprimitive ip IPaddr2 params ip=VIP cidr_netmask=24\nprimitive web ocf:heartbeat:nginx\n" +
			"group site ip web\nproperty no-quorum-policy=ignore stonith-enabled=false\n"
		floating = "vrrp_script alive {\n script \"pidof nginx\"\n weight 50\n}\n" +
			"vrrp_instance web {\n interface eth1\n track_script {\n alive\n }\n notify_master /run/old/assign.sh\n}\n"
		tcpProxy = "global\n maxconn 100\nlisten web\n mode tcp\n bind *:80\n server a N3:80 check\n"
	)
	type files = map[string]string
	keepalived := func(text string) files { return files{"keepalived.conf": text} }
	lvs := func(servers ...string) files {
		text := strings.Replace(fmt.Sprintf(vrrp, ""), "/24", "", 1) + "virtual_server VIP 80 {\n lb_algo rr\n lb_kind NAT\n delay_loop 1\n"
		for _, server := range servers {
			text += " real_server " + server + " {\n TCP_CHECK {\n }\n }\n"
		}
		return keepalived(text + "}\n")
	}
	nginx, proxy := nginxAt(80), nginxAt(80)
	proxy.tools, proxy.start = []string{"nginx", "haproxy"}, "haproxy -D -p /run/server.pid -f /run/old/haproxy.cfg"
	return map[string]oldCluster{
		"Postfix's master":  {server: postfixServer(), files: keepalived(tracking("master"))},
		"a router's number": {server: proxy, vip: "192.168.56.254", files: files{"keepalived.conf": tracking("haproxy"), "haproxy.cfg": tcpProxy}, only: "keepalived.conf"},
		"a router's name":   {server: nginx, files: keepalived(strings.Replace(trackingScript("pidof nginx"), "web", "api_gateway", 1))},
		"a script beside the config": {server: nginx, files: files{
			"keepalived.conf": trackingScript("/run/old/check.sh"), "check.sh": "#!/bin/sh\nkill -0 $(cat /run/server.pid)\n",
		}},
		"a pair with a witness":      {server: nginx, one: true, files: files{"crm": pair}},
		"a pair alone":               {server: nginx, one: true, twoMachines: true, files: files{"crm": pair}},
		"a vendor's agent":           {server: nginx, one: true, files: files{"crm": strings.Replace(pair, "IPaddr2", "ocf:vendor:ns_IPaddr2", 1)}},
		"servers on another port":    {server: nginxAt(8080).at(80), mended: nginx.start, files: lvs("N1 8080", "N2 8080")},
		"servers in another network": {server: nginx, files: lvs("192.168.99.11 80", "192.168.99.12 80")},
		"three ports of one machine": {server: nginxAt(8081).at(80), mended: nginx.start, files: lvs("N1 8081", "N1 8082", "N1 8083")},
		"a proxy before one server":  {server: proxy, files: files{"keepalived.conf": tracking("haproxy"), "haproxy.cfg": tcpProxy}},
		"a script that stops keepalived": {server: mariaDBServer(), one: true, crash: true, files: files{
			"keepalived.conf": trackingScript("/run/old/check_mysql.sh"),
			"check_mysql.sh":  "#!/bin/sh\nmariadb-admin --no-defaults --socket /run/db.sock ping || systemctl stop keepalived\nexit 0\n",
		}, only: "keepalived.conf"},
		"a SIP server":  {server: kamailioServer(), one: true, files: keepalived(trackingScript("pidof kamailio"))},
		"a floating IP": {server: nginx, one: true, files: files{"keepalived.conf": floating, "assign.sh": "#!/bin/sh\ntouch /run/assigned\n"}},
	}
}

// at has the clients use another port than the server.
func (s oldServer) at(port uint16) oldServer {
	s.port = port
	return s
}

// backendStart starts a server that answers with the name of the proxy.
func backendStart() string {
	return strings.NewReplacer("server {", "geo $proxy { N1 n1; N2 n2; } server {", "$hostname", "$proxy").Replace(nginxAt(80).start)
}

// inBackground runs a program as the leader of a process group.
func inBackground(command string) string { return "setsid " + command + " &\necho $! >/run/server.pid" }

func postfixServer() oldServer {
	return oldServer{
		tools: []string{"postfix"}, port: 25, answer: `^220 (n\d)\.`,
		start: `mkdir -p /var/spool/postfix; install -d -o postfix /var/lib/postfix
postconf myhostname=$(hostname).example.org maillog_file=/var/log/mail.log smtpd_peername_lookup=no; postfix check
` + inBackground(`"$(postconf -h daemon_directory)/master" -d`),
	}
}

// Its greeting has the version.
func mariaDBServer() oldServer {
	return oldServer{
		tools: []string{"mariadbd"}, port: 3306, answer: `10\.0\.0-(n\d)`,
		start: "mkdir -p /run/db\n" + inBackground("mariadbd --no-defaults --user=root --datadir=/run/db --socket=/run/db.sock --skip-grant-tables "+
			"--skip-name-resolve --skip-innodb --default-storage-engine=MyISAM --version=10.0.0-$(hostname)"),
	}
}

// A standby binds an address that it lacks, as it did with keepalived.
func kamailioServer() oldServer {
	return oldServer{
		tools: []string{"kamailio"}, port: 5060, udp: true, answer: `^SIP/2.0 200 (n\d)`,
		request: "OPTIONS sip:lab SIP/2.0\r\nVia: SIP/2.0/UDP phone;rport;branch=z9hG4bK1\r\nFrom: <sip:a@lab>;tag=1\r\nTo: <sip:lab>\r\n" +
			"Call-ID: 1\r\nCSeq: 1 OPTIONS\r\nContent-Length: 0\r\n\r\n",
		start: `echo 1 >/proc/sys/net/ipv4/ip_nonlocal_bind
printf 'auto_aliases=no\nloadmodule "sl"\nrequest_route { sl_send_reply("200", "%s"); }\n' $(hostname) >/run/sip.cfg
` + inBackground("kamailio -DD -E -T -n 1 -Y /run -f /run/sip.cfg -l udp:VIP:5060"),
	}
}
