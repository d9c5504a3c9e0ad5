package keepalived

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/readiness/health"
)

func write(t *testing.T, name, text string) string {
	t.Helper()
	err := os.MkdirAll(filepath.Dir(name), 0o755)
	if err == nil {
		err = os.WriteFile(name, []byte(text), 0o755)
	}
	require.NoError(t, err)
	return name
}

func instance(name, address string) string {
	return "vrrp_instance " + name + " {\ninterface eth1\nvirtual_ipaddress {\n" + address + "\n}\n}\n"
}

func TestImportReadsWhatTheRunningKeepalivedReads(t *testing.T) {
	dir := t.TempDir()
	main := write(t, dir+"/keepalived.conf", "include conf.d/*\n@lb7 include "+dir+"/lb7.conf\n@^lb7 include other.conf\n")
	write(t, dir+"/conf.d/a", "include ../more/b.conf\n")
	write(t, dir+"/conf.d/.hidden", instance("hidden", "192.168.56.23"))
	write(t, dir+"/conf.d/folder/c", instance("folder", "192.168.56.24"))
	write(t, dir+"/more/b.conf", instance("nested", "192.168.56.20"))
	write(t, dir+"/lb7.conf", instance("own", "192.168.56.21"))
	write(t, dir+"/other.conf", instance("other", "192.168.56.22"))
	for _, arguments := range [][]string{{"-i", "lb7", "-f", main}, {"--config-id=lb7"}, {"-ilb7", "--use-file", main}} {
		got, err := Daemon{arguments: arguments}.Import(main)
		var names []string
		for _, d := range got.Config.Services {
			names = append(names, d.Name)
		}
		require.NoError(t, err, "%q", arguments)
		assert.Equal(t, []string{"nested", "own"}, names, "%q", arguments)
	}
	_, err := Daemon{arguments: []string{"-f", dir + "/other.conf"}}.Import(main)
	assert.ErrorContains(t, err, "does not read", "another file")
}

func TestAScriptThatNeedsKeepalivedIsATODO(t *testing.T) {
	for line, needs := range map[string]bool{
		"pidof nginx || systemctl stop keepalived":  true,
		"  killall -9 keepalived":                   true,
		"/etc/init.d/keepalived restart":            true,
		"kill $(cat /run/keepalived.pid)":           true,
		"# systemctl stop keepalived":               false,
		"pidof nginx >/var/log/keepalived.log":      false,
		"systemctl is-active nginx; logger -t keep": false,
		". /etc/keepalived/settings":                false,
	} {
		script := write(t, t.TempDir()+"/check", "#!/bin/sh\n"+line+"\n")
		todo := strings.Join(scriptFaults(health.Spec{Kind: "exec", Target: "/bin/sh " + script}), "\n")
		assert.Equal(t, needs, strings.Contains(todo, "controls or tests keepalived"), "%s: %q", line, todo)
	}
}

func TestAScriptThatOthersCanChangeIsATODO(t *testing.T) {
	script := write(t, t.TempDir()+"/check", "#!/bin/sh\n")
	require.NoError(t, os.Chmod(script, 0o777))
	todo := scriptFaults(health.Spec{Kind: "exec", Command: []string{script}})
	assert.Contains(t, strings.Join(todo, "\n"), "another user can change it")
}

func TestAFileThatTheSandboxHidesIsATODO(t *testing.T) {
	for line, hidden := range map[string]bool{
		"[ ! -e /tmp/down ]":             true,
		`FLAG="/var/tmp/down"`:           true,
		"/root/check.sh --quick":         true,
		"cd /tmp; [ ! -e down ]":         true,
		"test -e /tmpfs/down":            false,
		"pidof nginx >>/tmp/check.log":   false,
		"pidof nginx > /tmp/check.log":   false,
		"# touch /tmp/down":              false,
		"curl http://127.0.0.1/home/now": false,
		"test -e /run/tmp/down":          false,
	} {
		if todo := hiddenFiles(line); len(todo) > 0 != hidden {
			t.Errorf("%s: %q", line, todo)
		}
	}
}
