package stateful

import (
	"testing"

	"earshot/coordinator/readiness/health"
)

func TestAsksForPrimaryIgnoresMereNames(t *testing.T) {
	run := func(command string) health.Spec { return health.Spec{Kind: "exec", Target: command} }
	for want, checks := range map[bool][]health.Spec{
		true: {
			{Kind: "http", Target: "http://this-node:8008/primary"},
			{Kind: "file", Target: "/run/db/primary"},
			{Kind: "exec", Target: "redis-cli -h db role", Expect: "/^master/"},
			{Kind: "exec", Command: []string{"psql", "-Atc", "select pg_is_in_recovery()"}},
			run("/etc/keepalived/is_master.sh"), run("mysql -Ne 'select @@read_only'"), run("curl -sf localhost:8008/leader"),
			run("pidof redis-server && echo info | nc db 6379 | grep role:master"),
		},
		false: {
			{Kind: "process", Target: "master"},
			{Kind: "tcp", Target: "primary:5432"},
			{Kind: "banner", Target: "smtp", Expect: "220 primary.example.org"},
			{Kind: "https", Target: "https://k8s-master:6443/healthz"},
			{Kind: "http", Target: "http://this-node:8008/replica"},
			{Kind: "file", Target: "/var/spool/postfix/pid/master.pid"},
			{Kind: "exec", Target: "ps ax", Expect: "nginx: master"},
			{Kind: "exec", Command: []string{"sh", "-c", "ps ax | grep master"}},
			run("/usr/bin/killall -0 master"), run("systemctl is-active salt-master"), run("/usr/lib/postfix/sbin/master -t"),
			run("ping -c1 primary"), run("nc -z master 25"), run("pg_isready -h db-primary"), run("psql host=primary"),
			run("curl -m 2 master.example.org/alive"), run("curl -f http://master/"), run("docker exec redis-master redis-cli ping"),
		},
	} {
		for _, c := range checks {
			if AsksForPrimary(c) != want {
				t.Errorf("%s %s%s asks %q: want %v", c.Kind, c.Target, c.Command, question(c), want)
			}
		}
	}
}
