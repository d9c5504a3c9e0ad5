//go:build machines

package machines

import "testing"

// A hook that cannot send its mail from the sandbox is a warning, until the config is reloaded.
func TestAFailedHookIsAWarning(t *testing.T) {
	t.Parallel()
	_, m, reload := sandboxedNode(t, Debian13)
	m.Run("systemctl start postfix")
	reload("hook_timeout: 3s\nhooks: {on_reload: /usr/sbin/sendmail root, on_warning: /bin/false}\n")
	awaitWarning(m, "hook on_reload failed: /usr/sbin/sendmail: timed out after 3s; "+namesSandbox)
	awaitWarning(m, "hook on_warning failed: exit status 1")
	awaitUnitSays(m, "a failed hook on n1")
	reload("")
	awaitUnitSays(m, "healthy")
	// Once for each of the two warnings.
	m.Run("journalctl -u earshot -p err | grep -c 'hook failed.* hook=on_warning' | grep -x '[12]'")
}
