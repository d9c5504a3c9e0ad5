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
	gateway, disk, lost := in(maybeGateway), in(maybeDisk, oneActive), in("Not shared", "!")
	runCases(t, []importCase{
		{name: "a router's number", files: in(strings.Replace(tracked("killall -0 haproxy"), ".50", ".254", 1)), want: gateway, not: lost},
		{name: "the same without a check", files: in(strings.Replace(instance(""), ".50", ".1", 1)), want: gateway, not: lost},
		{name: "the same for a database", files: in(strings.Replace(tracked("pidof mysqld"), ".50", ".254", 1)), want: in(maybeGateway, oneActive), not: lost},
		{name: "a router's name", files: in(strings.Replace(tracked("pidof nginx"), "VI", "api_gateway", 1)), want: gateway, not: lost},
		{name: "conntrackd", files: in(instance(`notify_master "/etc/conntrackd/primary-backup.sh primary"`)), want: gateway, not: lost},
		{name: "two interfaces", files: in(instance("") + second), want: gateway, not: lost},
		{name: "Wackamole's", files: in("VirtualInterfaces {\n { eth0:10.77.0.50/24 eth1:10.78.0.50/24 }\n}\n"), want: gateway, not: lost},
		{name: "a route", files: in(instance("virtual_routes {\n 0.0.0.0/0 via 10.77.0.9\n}")), want: gateway, not: lost},
		{name: "a server that is a source, too", files: in(strings.Replace(tracked("pidof nginx"), "track_script", route+"track_script", 1)), want: gateway,
			not: lost},
		{name: "a file server's name", files: in(tracked("pidof smbd")), want: disk, not: lost},
		{name: "a file server's port", files: in(virtual("2049", "lb_algo fo", "")), want: disk, not: lost},
		{name: "a script's name", files: in(instance("notify_master /bin/mount-mysql")), want: disk, not: lost},
		{name: "a database beside a site", files: in(instance(""), backup+listen("80", "mode http", "")), want: in(oneActive, "ports: [tcp/80, tcp/3306]"),
			not: lost},
		{name: "two ports of one writer", files: in(virtual("3306", "lb_algo fo", "") + virtual("80", "lb_algo fo", "")),
			want: in(oneActive, "ports: [tcp/80, tcp/3306]"), not: lost},
		{name: "a broker beside a site", files: in(broker + virtual("80", "", "")), want: in("TODO: it may have a single writer"), not: lost},
		{name: "a vendor's agent", files: in("primitive ip ocf:x:ns_IPaddr2 params ip=10.77.0.50\n"), want: in(shared, "TODO: this agent"), not: lost},
	})
}

func TestImportKeepsTheFailoverWhenInDoubt(t *testing.T) {
	const byDatabase = "\n    role_by: database"
	runCases(t, []importCase{
		{name: "a master of no database", files: in(tracked("/etc/keepalived/check_master.sh")), want: in(survives), not: in(byDatabase)},
		{name: "a database's name", files: in(strings.Replace(instance(""), "VI", "db", 1)), want: in("TODO: one node serves", survives)},
		{name: "a broker's name", files: in(tracked("pidof kamailio")), want: in(oneActive, survives)},
		{name: "a database's port", files: in(tracked("nc -z localhost 27017")), want: in(oneActive, survives)},
		{name: "a part of a word", files: in(tracked("pidof gossipd")), want: in(shared), not: in(oneActive)},
		{name: "a file of credentials", files: in(tracked("mysqladmin --defaults-file=/etc/mysql/master.cnf ping")), want: in(survives), not: in(byDatabase)},
		{name: "a user's name", files: in(tracked("mysqladmin -u master ping")), want: in(survives), not: in(byDatabase)},
		{name: "a socket's name", files: in(tracked("redis-cli -s /run/redis/primary.sock ping")), want: in(survives), not: in(byDatabase)},
		{name: "a host in the URL of an option", files: in(tracked("check_mysql -u http://db-master/health")), want: in(survives), not: in(byDatabase)},
		{name: "a role in that URL", files: in(tracked("check_mysql -u http://db1/primary")), want: in(byDatabase), not: in(survives)},
		{name: "Patroni", files: in(tracked("curl -f localhost:8008/primary")),
			want: in(byDatabase, "TODO: make sure that only the primary", "TODO: with two nodes"), not: in("survive")},
	})
}

func TestANeededStepIsATODO(t *testing.T) {
	const floating = "vrrp_instance web {\n interface eth1\n notify_master /bin/assign\n}\n"
	lvs := virtual("80", "", "")
	runCases(t, []importCase{
		{name: "a witness", files: in(plainIP), want: in("TODO: with two nodes, add a witness"), not: in(survives)},
		{name: "another port", files: in(strings.Replace(lvs, ".2 80", ".2 8080", 1)), want: in("TODO: the server has another port")},
		{name: "another network", files: in(strings.Replace(lvs, "77.0.2", "78.0.2", 1)), want: in("TODO: this server is outside 10.77.0.0/24")},
		{name: "one machine", files: in(strings.Replace(lvs, ".2 80", ".1 81", 1)), want: in(oneServer, "one node has no failover")},
		{name: "direct routing", files: in(lvs), want: in("TODO: with direct routing"), not: in(oneServer)},
		{name: "NAT", files: in(virtual("80", "lb_kind NAT", "")), want: in("TODO: with NAT")},
		{name: "a check script", files: in(tracked("/etc/keepalived/check_mysql.sh")), want: in("TODO: make sure that this tests", "stop keepalived instead")},
		{name: "a disk below equal peers", files: in(instance(`notify_master "/bin/mount /dev/sdb1 /srv"`)), want: in(shared, maybeDisk)},
		{name: "no check", files: in(instance("")), want: in("TODO: it has no health check")},
		{name: "a script that starts the server", files: in(instance("notify_master /bin/up")), want: in("TODO: not imported: every node is active")},
		{name: "a cloned server", files: in(clonedIP + "primitive w nginx\nclone all w\n"), want: in("TODO: not imported: start it")},
		{name: "a director's config", files: in("n1 IPaddr::10.77.0.50 ldirectord\n"), want: in("TODO: Earshot replaces the director")},
		{name: "a floating IP", files: in(floating), want: in("floating IP in docs/recipes.md", writeAddress, "active: one", inRoleHook), not: in("!")},
		{name: "a floating IP before HAProxy", files: in(floating, "listen w\n bind *:80\n server a 10.77.0.1\n server b 10.77.0.2\n"),
			want: in("floating IP", "active: one", "keep HAProxy running"), not: in("!", "replaces HAProxy")},
	})
}

func TestAWeightIsANoteOfTheCheckThatIsWritten(t *testing.T) {
	note := in("left out: checks have no weight")
	runCases(t, []importCase{
		{name: "a script", files: in(script("script \"test -f /etc/prefer\"\n weight 50")), want: note},
		{name: "an interface", files: in(instance("track_interface {\n eth2 weight 5\n}")), want: note},
		{name: "a script that is left out", files: in(script("script \"pidof keepalived\"\n weight 50")), want: in("it tests keepalived itself"), not: note},
	})
}

func TestCLUSTERIPOnARouterGetsATODO(t *testing.T) {
	const outer, inner = "-A INPUT -d 10.77.0.50 -i eth0 -j CLUSTERIP\n", "-A INPUT -d 10.78.0.50 -i eth1 -j CLUSTERIP\n"
	const forward = "-A FORWARD -i eth0 -o eth1 -j ACCEPT\n"
	runCases(t, []importCase{
		{name: "forwarding between its interfaces", files: in(outer + inner + forward), want: in(maybeGateway, "address: 10.78.0.50")},
		{name: "no forwarding", files: in(outer + inner), not: in(maybeGateway)},
		{name: "one interface", files: in(outer + forward), not: in(maybeGateway)},
		{name: "forwarding for containers", files: in(outer + inner + "-A FORWARD -i docker0 -o eth0 -j ACCEPT\n"), not: in(maybeGateway)},
	})
}

func TestACommandLineIsNoHaresources(t *testing.T) {
	config, _, err := Import([]File{{"start", "ucarp -i eth0 -s 10.77.0.1 -v 1 -a 10.77.0.50 -u /etc/up -d /etc/down\n"}}, "")
	if err == nil || !strings.Contains(err.Error(), "no known config") {
		t.Errorf("%v\n%s", err, config)
	}
}

func TestHAProxyStaysUnlessItsServersCanBeACluster(t *testing.T) {
	replaced, kept := in(replacesHAProxy), in(keepHAProxy)
	far := strings.NewReplacer("77.0.2", "77.9.2", "10.77.0.50", "*").Replace(listen("80", "", ""))
	runCases(t, []importCase{
		{name: "one server", files: in(instance(""), "listen p\n bind *:80\n server a 10.77.0.1\n"), want: kept, not: replaced},
		{name: "one in the subnet", files: in(instance(""), far), want: kept, not: replaced},
		{name: "a larger subnet", files: in(strings.Replace(instance(""), "/24", "/16", 1), far), want: replaced, not: kept},
	})
}

// MariaDB would count each connection of the check against HAProxy's address.
func TestTheCheckOfHAProxyDoesNotLockItOut(t *testing.T) {
	const kept = "listen a\n bind 10.77.0.50:PORT\n mode tcp\n server a 10.77.0.1:3307 send-proxy\n"
	runCases(t, []importCase{
		{name: "MariaDB", files: in(strings.Replace(kept, "PORT", "3306", 1)), want: in("socket: tcp/3306"), not: in("tcp: ")},
		{name: "another server", files: in(strings.Replace(kept, "PORT", "25", 1)), want: in("10.77.0.50:25"), not: in("socket: ")},
	})
}
