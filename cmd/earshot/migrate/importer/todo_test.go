package importer

import (
	"strings"
	"testing"
)

const (
	oneActive = "\n    active: one\n"
	survives  = "\n    quorum_loss: survive\n"
)

func tracked(command string) string { return script(`script "` + command + `"`) }

func TestImportKeepsAServiceWhenInDoubt(t *testing.T) {
	second := strings.NewReplacer("VI", "VI2", "eth0", "eth1", "10.77.0.50", "10.78.0.50").Replace(instance(""))
	const (
		route  = "virtual_routes {\n src 10.77.0.50 0.0.0.0/0 via 10.77.0.9\n}\n"
		backup = "listen db\n bind *:3306\n server a 10.77.0.1\n server b 10.77.0.2 backup\n"
		broker = "virtual_server 10.77.0.50 1883 {\n real_server 10.77.0.1 1883 {\n}\n}\n"
	)
	gateway, disk, lost := list(maybeGateway), list(maybeDisk, oneActive), list("Not shared", "!")
	runCases(t, []importCase{
		{name: "a router's number", files: list(strings.Replace(tracked("killall -0 haproxy"), ".50", ".254", 1)), want: gateway, not: lost},
		{name: "the same without a check", files: list(strings.Replace(instance(""), ".50", ".1", 1)), want: gateway, not: lost},
		{name: "the same for a database", files: list(strings.Replace(tracked("pidof mysqld"), ".50", ".254", 1)), want: list(maybeGateway, oneActive), not: lost},
		{name: "a router's name", files: list(strings.Replace(tracked("pidof nginx"), "VI", "api_gateway", 1)), want: gateway, not: lost},
		{name: "conntrackd", files: list(instance(`notify_master "/etc/conntrackd/primary-backup.sh primary"`)), want: gateway, not: lost},
		{name: "two interfaces", files: list(instance("") + second), want: gateway, not: lost},
		{name: "Wackamole's", files: list("VirtualInterfaces {\n { eth0:10.77.0.50/24 eth1:10.78.0.50/24 }\n}\n"), want: gateway, not: lost},
		{name: "a route", files: list(instance("virtual_routes {\n 0.0.0.0/0 via 10.77.0.9\n}")), want: gateway, not: lost},
		{name: "a server that is a source, too", files: list(strings.Replace(tracked("pidof nginx"), "track_script", route+"track_script", 1)), want: gateway,
			not: lost},
		{name: "a file server's name", files: list(tracked("pidof smbd")), want: disk, not: lost},
		{name: "a file server's port", files: list(virtual("2049", "lb_algo fo", "")), want: disk, not: lost},
		{name: "a script's name", files: list(instance("notify_master /bin/mount-mysql")), want: disk, not: lost},
		{name: "a database beside a site", files: list(instance(""), backup+listen("80", "mode http", "")), want: list(oneActive, "ports: [tcp/80, tcp/3306]"),
			not: lost},
		{name: "two ports of one writer", files: list(virtual("3306", "lb_algo fo", "") + virtual("80", "lb_algo fo", "")),
			want: list(oneActive, "ports: [tcp/80, tcp/3306]"), not: lost},
		{name: "a broker beside a site", files: list(broker + virtual("80", "", "")), want: list("TODO: it may have a single writer"), not: lost},
		{name: "a vendor's agent", files: list("primitive ip ocf:x:ns_IPaddr2 params ip=10.77.0.50\n"), want: list(shared, "TODO: this agent"), not: lost},
	})
}

func TestImportKeepsTheFailoverWhenInDoubt(t *testing.T) {
	const byDatabase = "\n    role_by: database"
	runCases(t, []importCase{
		{name: "a master of no database", files: list(tracked("/etc/keepalived/check_master.sh")), want: list(survives), not: list(byDatabase)},
		{name: "a database's name", files: list(strings.Replace(instance(""), "VI", "db", 1)), want: list("TODO: one node serves", survives)},
		{name: "a broker's name", files: list(tracked("pidof kamailio")), want: list(oneActive, survives)},
		{name: "a database's port", files: list(tracked("nc -z localhost 27017")), want: list(oneActive, survives)},
		{name: "a part of a word", files: list(tracked("pidof gossipd")), want: list(shared), not: list(oneActive)},
		{name: "a file of credentials", files: list(tracked("mysqladmin --defaults-file=/etc/mysql/master.cnf ping")), want: list(survives), not: list(byDatabase)},
		{name: "a user's name", files: list(tracked("mysqladmin -u master ping")), want: list(survives), not: list(byDatabase)},
		{name: "a socket's name", files: list(tracked("redis-cli -s /run/redis/primary.sock ping")), want: list(survives), not: list(byDatabase)},
		{name: "a host in the URL of an option", files: list(tracked("check_mysql -u http://db-master/health")), want: list(survives), not: list(byDatabase)},
		{name: "a role in that URL", files: list(tracked("check_mysql -u http://db1/primary")), want: list(byDatabase), not: list(survives)},
		{name: "Patroni", files: list(tracked("curl -f localhost:8008/primary")),
			want: list(byDatabase, "TODO: make sure that only the primary", "TODO: with two nodes"), not: list("survive")},
	})
}

func TestANeededStepIsATODO(t *testing.T) {
	const floating = "vrrp_instance web {\n interface eth1\n notify_master /bin/assign\n}\n"
	lvs := virtual("80", "", "")
	runCases(t, []importCase{
		{name: "a witness", files: list(plainIP), want: list("TODO: with two nodes, add a witness"), not: list(survives)},
		{name: "another port", files: list(strings.Replace(lvs, ".2 80", ".2 8080", 1)), want: list("TODO: the server has another port")},
		{name: "another network", files: list(strings.Replace(lvs, "77.0.2", "78.0.2", 1)), want: list("TODO: this server is outside 10.77.0.0/24")},
		{name: "one machine", files: list(strings.Replace(lvs, ".2 80", ".1 81", 1)), want: list(oneServer, "one node has no failover")},
		{name: "direct routing", files: list(lvs), want: list("TODO: with direct routing"), not: list(oneServer)},
		{name: "NAT", files: list(virtual("80", "lb_kind NAT", "")), want: list("TODO: with NAT")},
		{name: "a check script", files: list(tracked("/etc/keepalived/check_mysql.sh")), want: list("TODO: make sure that this tests", "stop keepalived instead")},
		{name: "a disk below equal peers", files: list(instance(`notify_master "/bin/mount /dev/sdb1 /srv"`)), want: list(shared, maybeDisk)},
		{name: "no check", files: list(instance("")), want: list("TODO: it has no health check")},
		{name: "a script that starts the server", files: list(instance("notify_master /bin/up")), want: list("TODO: not imported: every node is active")},
		{name: "a cloned server", files: list(clonedIP + "primitive w nginx\nclone all w\n"), want: list("TODO: not imported: start it")},
		{name: "a director's config", files: list("n1 IPaddr::10.77.0.50 ldirectord\n"), want: list("TODO: Earshot replaces the director")},
		{name: "a floating IP", files: list(floating), want: list("floating IP in docs/active-one.md", writeAddress, "active: one", inRoleHook), not: list("!")},
		{name: "a floating IP before HAProxy", files: list(floating, "listen w\n bind *:80\n server a 10.77.0.1\n server b 10.77.0.2\n"),
			want: list("floating IP", "active: one", "keep HAProxy running"), not: list("!", "replaces HAProxy")},
	})
}

func TestAWeightIsANoteOfTheCheckThatIsWritten(t *testing.T) {
	note := list("left out: checks have no weight")
	runCases(t, []importCase{
		{name: "a script", files: list(script("script \"test -f /etc/prefer\"\n weight 50")), want: note},
		{name: "an interface", files: list(instance("track_interface {\n eth2 weight 5\n}")), want: note},
		{name: "a script that is left out", files: list(script("script \"pidof keepalived\"\n weight 50")), want: list("it tests keepalived itself"), not: note},
	})
}

func TestCLUSTERIPOnARouterGetsATODO(t *testing.T) {
	const outer, inner = "-A INPUT -d 10.77.0.50 -i eth0 -j CLUSTERIP\n", "-A INPUT -d 10.78.0.50 -i eth1 -j CLUSTERIP\n"
	const forward = "-A FORWARD -i eth0 -o eth1 -j ACCEPT\n"
	runCases(t, []importCase{
		{name: "forwarding between its interfaces", files: list(outer + inner + forward), want: list(maybeGateway, "address: 10.78.0.50")},
		{name: "no forwarding", files: list(outer + inner), not: list(maybeGateway)},
		{name: "one interface", files: list(outer + forward), not: list(maybeGateway)},
		{name: "forwarding for containers", files: list(outer + inner + "-A FORWARD -i docker0 -o eth0 -j ACCEPT\n"), not: list(maybeGateway)},
	})
}

func TestACommandLineIsNoHaresources(t *testing.T) {
	config, _, err := Import([]File{{"start", "ucarp -i eth0 -s 10.77.0.1 -v 1 -a 10.77.0.50 -u /etc/up -d /etc/down\n"}}, "")
	if err == nil || !strings.Contains(err.Error(), "no known config") {
		t.Errorf("%v\n%s", err, config)
	}
}

func TestHAProxyStaysUnlessItsServersCanBeACluster(t *testing.T) {
	replaced, kept := list(replacesHAProxy), list(keepHAProxy)
	far := strings.NewReplacer("77.0.2", "77.9.2", "10.77.0.50", "*").Replace(listen("80", "", ""))
	runCases(t, []importCase{
		{name: "one server", files: list(instance(""), "listen p\n bind *:80\n server a 10.77.0.1\n"), want: kept, not: replaced},
		{name: "one in the subnet", files: list(instance(""), far), want: kept, not: replaced},
		{name: "a larger subnet", files: list(strings.Replace(instance(""), "/24", "/16", 1), far), want: replaced, not: kept},
	})
}

// MariaDB would count each connection of the check against HAProxy's address.
func TestTheCheckOfHAProxyDoesNotLockItOut(t *testing.T) {
	const kept = "listen a\n bind 10.77.0.50:PORT\n mode tcp\n server a 10.77.0.1:3307 send-proxy\n"
	runCases(t, []importCase{
		{name: "MariaDB", files: list(strings.Replace(kept, "PORT", "3306", 1)), want: list("socket: tcp/3306"), not: list("tcp: ")},
		{name: "another server", files: list(strings.Replace(kept, "PORT", "25", 1)), want: list("10.77.0.50:25"), not: list("socket: ")},
	})
}
