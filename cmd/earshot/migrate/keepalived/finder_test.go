package keepalived

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/config"
	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cluster"
)

func TestFinderListsTheAddressesOnlyOfARunningKeepalived(t *testing.T) {
	root := t.TempDir()
	f := &Finder{root: root}
	assert := func(when, want string) {
		t.Helper()
		assert.Equal(t, want, fmt.Sprint(f.Addresses()), when)
	}
	start := func(pid, program, address string) {
		file := write(t, filepath.Join(root, pid+".conf"), instance("web", address))
		write(t, filepath.Join(root, "run/keepalived.pid"), pid+"\n")
		write(t, filepath.Join(root, "proc", pid, "cmdline"), program+"\x00-f\x00"+file+"\x00")
	}
	assert("without a PID file", "[]")
	start("7", "/usr/sbin/keepalived", "192.168.56.20")
	assert("while it runs", "[192.168.56.20]")
	start("8", "/usr/sbin/keepalived", "192.168.56.21")
	assert("after a restart", "[192.168.56.21]")
	require.NoError(t, os.RemoveAll(filepath.Join(root, "proc")))
	assert("after a kill", "[]")
	start("9", "/usr/bin/less", "192.168.56.21")
	assert("when another program has its PID", "[]")
}

func TestNotesNameAScriptThatStartsItsServer(t *testing.T) {
	for line, starts := range map[string]bool{
		"    /usr/local/nginx/sbin/nginx":                      true,
		"if [ $n -eq 0 ]; then nginx; sleep 2; fi":             true,
		"pidof haproxy || /usr/sbin/haproxy -f /etc/h.cfg":     true,
		"/etc/init.d/nginx restart >/dev/null":                 true,
		"apachectl -k start":                                   true,
		"systemctl start nginx":                                false,
		"pidof nginx":                                          false,
		"n=$(ps -C nginx --no-header | wc -l)":                 false,
		"nginx -t":                                             false,
		"# /usr/sbin/nginx":                                    false,
		"killall -0 haproxy && curl -f http://127.0.0.1/nginx": false,
	} {
		script := write(t, filepath.Join(t.TempDir(), "check"), "#!/bin/sh\n"+line+"\nexit 0\n")
		cfg := config.Config{Services: []cluster.Definition{{Name: "web"}}, Checks: map[string][]health.Spec{"web": {{Kind: "exec", Target: script}}}}
		if notes := Notes(cfg); (len(notes) > 0) != starts {
			t.Errorf("%s: %q", line, notes)
		}
	}
}
