//go:build machines

package machines

import (
	"fmt"
	"strings"
	"testing"

	"earshot/coordinator/api"
	"earshot/internal/devtools/guide"
)

const namesSandbox = "the sandbox of the systemd unit "

// documentedBlock returns the block of a page that has a text.
func documentedBlock(t *testing.T, page, text string) string {
	t.Helper()
	return guide.BlockWith(t, "../../docs/"+page, text).Text
}

// awaitWarning returns the warning that has a text.
func awaitWarning(m *Machine, text string) (found string) {
	m.AwaitStatus("a warning with "+text, func(s api.Status) error {
		for _, found = range s.Warnings {
			if strings.Contains(found, text) && !strings.Contains(found, "waiting for the first health check") {
				return nil
			}
		}
		return fmt.Errorf("the warnings are %q", s.Warnings)
	})
	return found
}

// sandboxedNode is a cluster of one node. reload gives it a config with other lines in place of its service.
func sandboxedNode(t *testing.T, suite Suite) (l *Lab, m *Machine, reload func(more string)) {
	l = Start(t, Options{Nodes: 1, Suite: suite})
	l.Form(Joined)
	m = l.Nodes[0]
	base, _, _ := strings.Cut(m.Read(Config), "\nservices:")
	return l, m, func(more string) {
		m.Write(Config, base+"\n"+more)
		m.Run("earshot reload")
	}
}

// Each failure that comes from the unit's sandbox says so, and its way out works.
func TestTheSandboxIsNamed(t *testing.T) {
	t.Parallel()
	for _, suite := range []Suite{Debian12, Debian13} {
		t.Run(string(suite), func(t *testing.T) {
			t.Parallel()
			sandboxIsNamed(t, suite)
		})
	}
}

func sandboxIsNamed(t *testing.T, suite Suite) {
	l, m, reload := sandboxedNode(t, suite)
	const outside = "systemd-run --wait --quiet --collect "
	dropIn := func(lines string) {
		m.Write("/etc/systemd/system/earshot.service.d/test.conf", "[Service]\n"+lines+"\n")
		m.Run("systemctl daemon-reload; systemctl restart --no-block earshot")
	}

	l.Step("health checks", func(t *testing.T) {
		m.Run("touch /tmp/alive /root/alive; install -d -m 750 -o www-data -g www-data /run/app; cp /run/nginx.pid /run/app/pid")
		m.Write("/root/check", "#!/bin/sh\n")
		m.Write("/usr/local/bin/signal", "#!/bin/sh\nkill -0 $(systemctl show --value -p MainPID other)\n")
		m.Run("systemd-run --unit other --uid nobody sleep infinity")
		checks := []struct{ check, limit string }{
			{"exec: nginx -t", "takes away most of root's rights"},
			{"exec: touch /var/log/checked", "makes most directories read-only"},
			{"exec: /usr/local/bin/signal", "takes away most of root's rights"},
			{"exec: sudo -u nobody true", "takes away most of root's rights"},
			{"exec: /root/check", "hides /root"},
			{"exec: test -e /tmp/alive", "hides /tmp"},
			{"process: /run/app/pid", "takes away root's access to other users' files"},
			{"file: /tmp/alive", "hides /tmp"},
			{"file: /root/alive", "hides /root"},
			{"file: /run/missing", ""},
			{"exec: test -e /run/missing", ""},
		}
		services := func(before string) string {
			text := "services:\n"
			for i, c := range checks {
				text += fmt.Sprintf("  s%d: {address: %s/24, ports: [tcp/%d], buckets: 8, check: {%s, fall: 1, timeout: 20s, interval: 20s}}\n",
					i, VIP, 8000+i, strings.Replace(c.check, "exec: ", "exec: "+before, 1))
			}
			return text
		}
		reload(services(""))
		m.Run("earshot apply --yes")
		for i, c := range checks {
			warning := awaitWarning(m, fmt.Sprintf("cannot serve s%d: ", i))
			t.Log(warning)
			if strings.Contains(warning, namesSandbox+c.limit) != (c.limit != "") {
				t.Errorf("%s should name %q: %s", c.check, c.limit, warning)
			}
		}
		m.Run("touch /run/missing")
		reload(services(outside))
		dropIn("PrivateTmp=no\nProtectHome=no\nCapabilityBoundingSet=CAP_DAC_OVERRIDE")
		m.Await("journalctl -o cat _SYSTEMD_INVOCATION_ID=$(" + unitProperty("InvocationID") + ") | grep -c 'health check passed.* service=s' | grep -x " + fmt.Sprint(len(checks)))
		reload("")
		for i := range checks { // without their checks they would be down
			m.Run(fmt.Sprintf("earshot service remove s%d --yes", i))
		}
	})

	l.Step("files of the agent", func(t *testing.T) {
		m.Run("cp -p /etc/earshot/key /root/key; systemctl stop earshot; rm /var/lib/earshot/last-good.json") // it has the key, too
		dropIn("Environment=EARSHOT_KEY_FILE=/root/key")
		awaitUnitSays(m, "cannot start yet", namesSandbox+"hides /root", "ProtectHome=no")
		dropIn("Environment=EARSHOT_DATA_DIR=/srv/earshot")
		awaitUnitSays(m, "cannot start yet", namesSandbox, "ReadWritePaths=/srv/earshot ")
		m.Run("cp -a /var/lib/earshot /srv/earshot")
		dropIn("Environment=EARSHOT_DATA_DIR=/srv/earshot")
		m.Await("earshot status 2>&1 | grep -A1 /srv/earshot/raft.db | grep 'ReadWritePaths=/srv/earshot '")
		m.Run("! journalctl -u earshot | grep -E 'has to be replaced|sudo$'")
		dropIn("Environment=EARSHOT_DATA_DIR=/srv/earshot\nReadWritePaths=/srv/earshot")
		awaitUnitSays(m, "healthy")
	})
}

// The hooks of the manual send mail through Postfix, with the event's variables.
func TestHooksSendMail(t *testing.T) {
	t.Parallel()
	l, m, reload := sandboxedNode(t, Debian12)
	m.Run("systemctl start postfix")
	m.Write("/usr/local/sbin/earshot-mail", documentedBlock(t, "monitoring.md", "sendmail"))

	l.Step("the recipe", func(t *testing.T) {
		reload(documentedBlock(t, "monitoring.md", "on_warning"))
		m.Append(Config, "mature: nonsense\n")
		m.Run("! earshot reload")
		m.Await("grep '^Subject: WARNING: a config error on n1' /var/mail/root && grep mature /var/mail/root")
	})

	l.Step("a reason stays text", func(t *testing.T) {
		reload(`hooks: {on_warning: [systemd-run, --wait, --quiet, sh, -c, 'echo "${EARSHOT_REASON}" >>/tmp/said']}
services: {s: {address: ` + VIP + `/24, ports: [8000], check: {exec: [sh, -c, '! cat /run/fault']}}}
`)
		m.Run("earshot apply --yes")
		m.Await("earshot status | grep ^healthy")
		m.Write("/run/fault", "`echo ran`\n")
		m.Await("grep -F '`echo ran`' /tmp/said")
	})
}
