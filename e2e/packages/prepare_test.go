package packages

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"testing"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

const (
	envRoot  = "DEBIAN_ROOT"  // has a fresh Debian
	envBuild = "DEBIAN_BUILD" // has the source as a git repository, and its packages
)

// release is the version of the packages.
const release = "1.0.0"

func TestMain(m *testing.M) {
	var made string
	status := lab.Program{Run: m.Run, Roles: load.Roles(), Before: func() (err error) {
		flag.Parse()
		if testing.Short() {
			return nil // nothing will run
		}
		made, err = prepare()
		return err
	}}.Main()
	if made != "" {
		_ = os.RemoveAll(made) // a temporary folder that stays does no harm
	}
	os.Exit(status)
}

// prepare makes the packages and a fresh Debian in a new folder. It needs the user's own network. An
// empty folder means that there is no Debian.
func prepare() (dir string, err error) {
	if dir, err = os.MkdirTemp("", "earshot-packages"); err != nil {
		return "", err
	}
	if err := debian(dir); err != nil {
		fmt.Fprintln(os.Stderr, "all tests will be skipped:", err)
		return "", os.RemoveAll(dir)
	}
	if err := build(dir); err != nil {
		return "", errors.Join(err, os.RemoveAll(dir))
	}
	return dir, nil
}

// build makes a repository of the working tree as it is, and its packages, unless there is one.
func build(dir string) error {
	if os.Getenv(envBuild) != "" {
		return nil
	}
	if err := os.Setenv(envBuild, dir); err != nil {
		return err
	}
	const script = `set -e
git -C ../.. ls-files -coz --exclude-standard | tar -C ../.. -c --null --ignore-failed-read -T - | tar -C "$1" --one-top-level=source -x
cd "$1/source"
git init -q
git add .
git -c user.name=test -c user.email=test@localhost commit -q -m release
git tag "v$2"
cmd/earshot/package/build "$2" "$(dpkg --print-architecture)"`
	return run("sh", "-c", script, "sh", dir, release)
}

// debian makes a fresh Debian of this machine's release, unless there is one.
func debian(dir string) error {
	if err := lab.Need(os.Stderr, map[string]string{
		"debootstrap": "debootstrap", "git": "git", "make": "make", "lintian": "lintian", "rpm2cpio": "rpm2cpio", "cpio": "cpio",
	}); err != nil || os.Getenv(envRoot) != "" {
		return err
	}
	root := filepath.Join(dir, "root")
	// Not every distribution has podman in this place.
	const script = `. /etc/os-release && debootstrap --variant=minbase "$VERSION_CODENAME" "$0" || exit 1
chroot "$0" apt-get -y install --no-install-recommends podman crun containernetworking-plugins ca-certificates || true`
	if err := run("sh", "-c", script, root); err != nil {
		return err
	}
	return os.Setenv(envRoot, root)
}

func run(name string, args ...string) error {
	path, err := lab.FindProgram(name)
	if err != nil {
		return err
	}
	if out, err := exec.Command(path, args...).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", name, err, lab.LastLine(out))
	}
	return nil
}

// built is the path of a package.
func built(kind string) string {
	name := map[string]string{"deb": "earshot_" + release + "_*.deb", "rpm": "earshot-" + release + "-*.rpm"}[kind]
	found, err := filepath.Glob(filepath.Join(os.Getenv(envBuild), "source/bin", name))
	if err != nil || len(found) != 1 {
		panic(fmt.Sprintf("%d packages %s for %s: %v", len(found), name, runtime.GOARCH, err))
	}
	return found[0]
}
