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

func TestAGuessTakesNoServiceAway(t *testing.T) {
	second := strings.NewReplacer("VI", "VI2", "eth0", "eth1", "10.77.0.50", "10.78.0.50").Replace(instance(""))
	const (
		route  = "virtual_routes {\n src 10.77.0.50 0.0.0.0/0 via 10.77.0.9\n}\n"
		backup = "listen db\n bind *:3306\n server a 10.77.0.1\n server b 10.77.0.2 backup\n"
		broker = "virtual_server 10.77.0.50 1883 {\n real_server 10.77.0.1 1883 {\n}\n}\n"
	)
	gateway, disk, lost := in(maybeGateway), in(maybeDisk, oneActive), in("Not shared", "!")
	runCases(t, []importCase{
		{"a router's number", in(strings.Replace(tracked("killall -0 haproxy"), ".50", ".254", 1)), gateway, lost},
		{"the same without a check", in(strings.Replace(instance(""), ".50", ".1", 1)), gateway, lost},
		{"the same for a database", in(strings.Replace(tracked("pidof mysqld"), ".50", ".254", 1)), in(maybeGateway, oneActive), lost},
		{"a router's name", in(strings.Replace(tracked("pidof nginx"), "VI", "api_gateway", 1)), gateway, lost},
		{"conntrackd", in(instance(`notify_master "/etc/conntrackd/primary-backup.sh primary"`)), gateway, lost},
		{"two interfaces", in(instance("") + second), gateway, lost},
		{"Wackamole's", in("VirtualInterfaces {\n { eth0:10.77.0.50/24 eth1:10.78.0.50/24 }\n}\n"), gateway, lost},
		{"a route", in(instance("virtual_routes {\n 0.0.0.0/0 via 10.77.0.9\n}")), gateway, lost},
		{"a server that is a source, too", in(strings.Replace(tracked("pidof nginx"), "track_script", route+"track_script", 1)), gateway, lost},
		{"a file server's name", in(tracked("pidof smbd")), disk, lost},
		{"a file server's port", in(virtual("2049", "lb_algo fo", "")), disk, lost},
		{"a script's name", in(instance("notify_master /bin/mount-mysql")), disk, lost},
		{"a database beside a site", in(instance(""), backup+listen("80", "mode http", "")), in(oneActive, "ports: [tcp/80, tcp/3306]"), lost},
		{"two ports of one writer", in(virtual("3306", "lb_algo fo", "") + virtual("80", "lb_algo fo", "")), in(oneActive, "ports: [tcp/80, tcp/3306]"), lost},
		{"a broker beside a site", in(broker + virtual("80", "", "")), in("TODO: it may have a single writer"), lost},
		{"a vendor's agent", in("primitive ip ocf:x:ns_IPaddr2 params ip=10.77.0.50\n"), in(shared, "TODO: this agent"), lost},
	})
}

func TestAGuessTakesNoFailoverAway(t *testing.T) {
	const byDatabase = "\n    role_by: database"
	runCases(t, []importCase{
		{"a master of no database", in(tracked("/etc/keepalived/check_master.sh")), in(survives), in(byDatabase)},
		{"a database's name", in(strings.Replace(instance(""), "VI", "db", 1)), in("TODO: one node serves", survives), nil},
		{"a broker's name", in(tracked("pidof kamailio")), in(oneActive, survives), nil},
		{"a database's port", in(tracked("nc -z localhost 27017")), in(oneActive, survives), nil},
		{"a part of a word", in(tracked("pidof gossipd")), in(shared), in(oneActive)},
		{"a file of credentials", in(tracked("mysqladmin --defaults-file=/etc/mysql/master.cnf ping")), in(survives), in(byDatabase)},
		{"a user's name", in(tracked("mysqladmin -u master ping")), in(survives), in(byDatabase)},
		{"a socket's name", in(tracked("redis-cli -s /run/redis/primary.sock ping")), in(survives), in(byDatabase)},
		{"a host in the URL of an option", in(tracked("check_mysql -u http://db-master/health")), in(survives), in(byDatabase)},
		{"a role in that URL", in(tracked("check_mysql -u http://db1/primary")), in(byDatabase), in(survives)},
		{"Patroni", in(tracked("curl -f localhost:8008/primary")), in(byDatabase, "TODO: make sure that only the primary", "TODO: with two nodes"), in("survive")},
	})
}

func TestANeededStepIsATODO(t *testing.T) {
	const floating = "vrrp_instance web {\n interface eth1\n notify_master /bin/assign\n}\n"
	lvs := virtual("80", "", "")
	runCases(t, []importCase{
		{"a witness", in(plainIP), in("TODO: with two nodes, add a witness"), in(survives)},
		{"another port", in(strings.Replace(lvs, ".2 80", ".2 8080", 1)), in("TODO: the server has another port"), nil},
		{"another network", in(strings.Replace(lvs, "77.0.2", "78.0.2", 1)), in("TODO: this server is outside 10.77.0.0/24"), nil},
		{"one machine", in(strings.Replace(lvs, ".2 80", ".1 81", 1)), in(oneServer, "one node has no failover"), nil},
		{"direct routing", in(lvs), in("TODO: with direct routing"), in(oneServer)},
		{"NAT", in(virtual("80", "lb_kind NAT", "")), in("TODO: with NAT"), nil},
		{"a check script", in(tracked("/etc/keepalived/check_mysql.sh")), in("TODO: make sure that this tests", "stop keepalived instead"), nil},
		{"a disk below equal peers", in(instance(`notify_master "/bin/mount /dev/sdb1 /srv"`)), in(shared, maybeDisk), nil},
		{"no check", in(instance("")), in("TODO: it has no health check"), nil},
		{"a script that starts the server", in(instance("notify_master /bin/up")), in("TODO: not imported: every node is active"), nil},
		{"a cloned server", in(clonedIP + "primitive w nginx\nclone all w\n"), in("TODO: not imported: start it"), nil},
		{"a director's config", in("n1 IPaddr::10.77.0.50 ldirectord\n"), in("TODO: Earshot replaces the director"), nil},
		{"a floating IP", in(floating), in("floating IP in docs/recipes.md", writeAddress, "active: one", inRoleHook), in("!")},
		{"a floating IP before HAProxy", in(floating, "listen w\n bind *:80\n server a 10.77.0.1\n server b 10.77.0.2\n"),
			in("floating IP", "active: one", "keep HAProxy running"), in("!", "replaces HAProxy")},
	})
}

func TestAWeightIsANoteOfTheCheckThatIsWritten(t *testing.T) {
	note := in("left out: checks have no weight")
	runCases(t, []importCase{
		{"a script", in(script("script \"test -f /etc/prefer\"\n weight 50")), note, nil},
		{"an interface", in(instance("track_interface {\n eth2 weight 5\n}")), note, nil},
		{"a script that is left out", in(script("script \"pidof keepalived\"\n weight 50")), in("it tests keepalived itself"), note},
	})
}

func TestCLUSTERIPOnARouterGetsATODO(t *testing.T) {
	const outer, inner = "-A INPUT -d 10.77.0.50 -i eth0 -j CLUSTERIP\n", "-A INPUT -d 10.78.0.50 -i eth1 -j CLUSTERIP\n"
	const forward = "-A FORWARD -i eth0 -o eth1 -j ACCEPT\n"
	runCases(t, []importCase{
		{"forwarding between its interfaces", in(outer + inner + forward), in(maybeGateway, "address: 10.78.0.50"), nil},
		{"no forwarding", in(outer + inner), nil, in(maybeGateway)},
		{"one interface", in(outer + forward), nil, in(maybeGateway)},
		{"forwarding for containers", in(outer + inner + "-A FORWARD -i docker0 -o eth0 -j ACCEPT\n"), nil, in(maybeGateway)},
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
		{"one server", in(instance(""), "listen p\n bind *:80\n server a 10.77.0.1\n"), kept, replaced},
		{"one in the subnet", in(instance(""), far), kept, replaced},
		{"a larger subnet", in(strings.Replace(instance(""), "/24", "/16", 1), far), replaced, kept},
	})
}

// MariaDB would count each connection of the check against HAProxy's address.
func TestTheCheckOfHAProxyDoesNotLockItOut(t *testing.T) {
	const kept = "listen a\n bind 10.77.0.50:PORT\n mode tcp\n server a 10.77.0.1:3307 send-proxy\n"
	runCases(t, []importCase{
		{"MariaDB", in(strings.Replace(kept, "PORT", "3306", 1)), in("socket: tcp/3306"), in("tcp: ")},
		{"another server", in(strings.Replace(kept, "PORT", "25", 1)), in("10.77.0.50:25"), in("socket: ")},
	})
}
