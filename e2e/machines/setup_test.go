//go:build machines

package machines

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
)

const setupDropIn = "/run/systemd/system/earshot.service.d/50-earshot-servers.conf"

// setupHint returns the hint below the line of an output that has some words.
func setupHint(t *testing.T, output, words string) string {
	t.Helper()
	m := regexp.MustCompile(regexp.QuoteMeta(words) + `.*\n *hint: (.*)`).FindStringSubmatch(output)
	require.NotNil(t, m, "no hint for %q:\n%s", words, output)
	return m[1]
}

// setupCure runs the commands that `earshot check` prints for some faults. Then it must not name them.
func setupCure(t *testing.T, m *Machine, faults ...string) {
	t.Helper()
	before, _ := m.Try("earshot check")
	for _, fault := range faults {
		m.Run(setupHint(t, before, fault))
	}
	after, _ := m.Try("earshot check")
	setupLacks(t, after, faults...)
}

func setupHas(t *testing.T, output string, all ...string) {
	t.Helper()
	for _, words := range all {
		testenv.Contains(t, output, words)
	}
}

func setupLacks(t *testing.T, output string, all ...string) {
	t.Helper()
	for _, words := range all {
		if strings.Contains(output, words) {
			t.Errorf("%q is there:\n%s", words, output)
		}
	}
}

func TestTheAgentStopsBeforeItsServers(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	const own, after = "/etc/systemd/system/earshot.service.d/override.conf", "systemctl show -p After earshot"
	const echo = "[Service]\nExecStart=systemd-socket-activate --accept --inetd --listen "
	l.Each(func(m *Machine) {
		m.Write(own, "[Unit]\nAfter=mine.service\n")
		m.Write("/etc/systemd/system/woken.socket", "[Socket]\nListenDatagram=8081\n")
		m.Write("/etc/systemd/system/woken.service", "[Service]\nExecStart=sleep infinity\n")
		m.Write("/etc/systemd/system/echo@.service", echo+"8082 cat\n")
		m.Write("/etc/systemd/system/late.service", "[Unit]\nAfter=multi-user.target\n"+echo+"8083 cat\n")
		m.Run(`systemctl daemon-reload && systemctl start woken.socket 'echo@a\x2db' late`)
	})

	l.Step("init and join say so", func(t *testing.T) {
		if printed := l.Form(Joined); strings.Count(printed, "at shutdown the agent stops before nginx.service") != 2 {
			t.Errorf("they print:\n%s", printed)
		}
	})
	l.Step("service add on another node", func(t *testing.T) {
		setupHas(t, n1.Run("earshot service add 192.168.56.21 udp/8081 8082-8084 --check none --yes"),
			`stops before echo@a\x2db.service, woken.service and woken.socket`, "late.service is ordered after the agent")
		order := n2.Await(after + " | grep woken.service")
		setupHas(t, order, "nginx.service", "echo@a", "mine.service")
		setupLacks(t, order, "late.service")
	})
	l.Step("a server that is started by hand, later", func(t *testing.T) {
		n2.Run("setsid -f systemd-run --scope --unit shell systemd-socket-activate --accept --listen 8084 cat >/dev/null 2>&1")
		n2.Await(after + " | grep shell.scope")
		setupHas(t, n2.Run("earshot check"), "the server in shell.scope was started by hand")
	})
	l.Step("a reboot", func(t *testing.T) {
		n2.Reboot()
		log := n2.Journal()
		if agent := strings.Index(log, "Stopped earshot.service"); agent < 0 || strings.Index(log, "Stopping nginx.service") < agent {
			t.Error("nginx does not wait for the agent")
		}
		setupLacks(t, log, "ordering cycle")
		n2.Await(after + " | grep nginx.service")
	})
	l.Step("check names a server that is not ordered", func(t *testing.T) {
		n2.Run("ln -s /dev/null " + strings.Replace(setupDropIn, "/run", "/etc", 1) + " && systemctl daemon-reload")
		setupCure(t, n2, "the agent does not stop before nginx.service")
	})
	l.Step("leave and purge undo it", func(t *testing.T) {
		n2.Run("cd /etc/systemd/system/earshot.service.d && rm 50-* order.conf && systemctl daemon-reload")
		n2.Await(after + " | grep nginx.service")
		n2.Run("earshot leave --yes")
		n1.Run("dpkg --purge earshot")
		for _, m := range l.Nodes {
			if m.Has(setupDropIn) || !m.Has(own) {
				t.Errorf("%s: the agent's drop-in is there, or the administrator's is gone", m.Name)
			}
			setupLacks(t, m.Run(after), "nginx.service")
		}
	})
}

// The printed commands cure all that would fail, so the node serves after its next boot.
func TestTheNextBootHoldsNoSurprise(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 1, Suite: Debian13})
	m := l.Nodes[0]
	// The machines mask systemd-sysctl. This unit applies the one setting, which belongs to their network.
	m.Write("/etc/systemd/system/sysctl-bind.service", "[Unit]\nDefaultDependencies=no\nBefore=sysinit.target\n[Install]\nWantedBy=sysinit.target\n"+
		"[Service]\nType=oneshot\nExecStart=/usr/lib/systemd/systemd-sysctl --prefix=/net/ipv4/ip_nonlocal_bind\n")
	m.Write("/etc/systemd/system/earshot.service.d/slow.conf", "[Unit]\nAfter=nginx.service\n") // nginx loses the race
	m.Run("systemctl enable sysctl-bind && systemctl disable nginx && sysctl -w net.ipv4.ip_nonlocal_bind=1 && " +
		`sed -i 's/listen 80\b/listen ` + VIP + `:80/; /listen \[::\]/d' /etc/nginx/sites-enabled/* && systemctl restart nginx`)
	const bound, disabled = "its server is bound to " + VIP, "nginx.service does not start at boot"
	setupHas(t, l.Form(Joined), bound, "is on only until then", disabled)

	m.Run("systemctl disable earshot")
	setupCure(t, m, bound, disabled, "earshot.service does not start at boot")

	m.Run(`systemctl stop earshot && mkdir -p /home/admin /srv && mv /etc/earshot/key /home/admin/ && mv /var/lib/earshot '/srv/100% data' && ` +
		`sed -i '/^key_file:/d' ` + Config)
	m.Append(Config, "key_file: /home/admin/key\ndata_dir: /srv/100% data\n")
	if out, err := m.Try("earshot check"); err == nil {
		t.Errorf("check passes:\n%s", out)
	}
	setupCure(t, m, "ReadWritePaths= lacks it", "is hidden from earshot.service by ProtectHome=")

	m.Reboot()
	l.AwaitServed()
	setupLacks(t, m.Run("earshot check"), "next boot", "at boot", "does not stop")
}

// The second machine has the files of a node with an old key, so its agent waits for ever.
func TestAFailedJoinLeavesAWaitingAgent(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	join := JoinCommand(n1.Run("earshot init " + VIP + " 80"))
	config := "listen: eth1\npeers: [" + n1.Addr + "]\n"
	n2.Write(Config, config)
	n2.Run("earshot keygen && systemctl enable --now --no-block earshot")
	waiting := func() (process string) {
		t.Helper()
		n2.Await("earshot status --json | grep '\"kind\": *\"waiting\"'")
		n2.Run("systemctl is-enabled earshot")
		assert.Equal(t, config, n2.Read(Config), "the config")
		return n2.Run("systemctl show --property=MainPID earshot")
	}
	fails := func(command, words string) {
		t.Helper()
		out, err := n2.Try(command)
		setupHas(t, out, words)
		require.Error(t, err, "%s succeeds", command)
	}
	first := waiting()
	fails("earshot join "+n1.Addr+" NWIH-34E7-74GE-TX5Z-S7GF-GT3V-ZY", "does not take this code")
	assert.Equal(t, first, waiting(), "a wrong code has restarted the agent")
	fails(join+" --node n1", "has a node n1 already")
	waiting()
	const refusal = "/etc/systemd/system/earshot.service.d/refuse.conf"
	n2.Write(refusal, "[Service]\nExecCondition=sh -c '! grep -q form: "+Config+"'\n")
	n2.Run("systemctl daemon-reload")
	fails(join, "all changes are undone")
	waiting()
	n2.Run("rm " + refusal + " && systemctl daemon-reload && " + join)
	l.AwaitShares()
}
