package keepalived

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"

	"earshot/cmd/earshot/host/units"
)

// systemd cannot mask a unit whose file is in /etc, as after some builds from source. A drop-in has the same effect.
const (
	dropIn     = "/etc/systemd/system/" + Unit + ".d/earshot.conf"
	dropInText = "# Earshot has the virtual IPs, so keepalived must not start. `earshot leave --to` removes this file.\n" +
		"[Unit]\nAssertPathExists=!" + dropIn + "\n"
)

// Mask keeps keepalived from starting: at boot, by Ansible, and by an upgrade of its package.
func Mask(ctx context.Context) error {
	if err := ctl(ctx, "disable"); err != nil {
		return err
	}
	if ctl(ctx, "mask") == nil {
		return nil
	}
	if err := os.MkdirAll(filepath.Dir(dropIn), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(dropIn, []byte(dropInText), 0o644); err != nil {
		return err
	}
	_, err := units.Ctl(ctx, "daemon-reload")
	return err
}

// Unmask lets keepalived start again.
func Unmask(ctx context.Context) error {
	if err := os.Remove(dropIn); err != nil && !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return ctl(ctx, "unmask") // it reloads the units, too
}

// isInstalled reports whether a mask hides a unit. A mask outlasts the package.
func isInstalled() bool {
	return slices.ContainsFunc([]string{"/usr/local/lib", "/usr/lib", "/lib"}, func(lib string) bool {
		_, err := os.Stat(filepath.Join(lib, "systemd/system", Unit))
		return err == nil
	})
}
