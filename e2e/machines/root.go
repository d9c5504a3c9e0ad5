package machines

import (
	"bytes"
	"context"
	"crypto/sha256"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

// Suite is a release of Debian.
type Suite string

const (
	Debian12 Suite = "bookworm"
	Debian13 Suite = "trixie"
)

// unusedFor is when a root of another root.sh is deleted. Until then another checkout may want it.
const unusedFor = 7 * 24 * time.Hour

//go:embed root.sh
var rootScript string

func cache() string {
	dir, _ := os.UserCacheDir() // buildRoots has checked it
	return filepath.Join(dir, "earshot", "machines")
}

// root is the cached directory with the files of a fresh machine.
func (s Suite) root() string {
	return filepath.Join(cache(), fmt.Sprintf("%s-%.6x", s, sha256.Sum256([]byte(rootScript))))
}

// tree is a directory of the cache. Its script gets the arguments, then a directory to fill and the mirror.
type tree struct {
	dir    string
	script string
	args   []string
}

// buildRoots builds what the machines of this run need.
func buildRoots(suites []Suite) error {
	var roots []tree
	for _, s := range suites {
		roots = append(roots, tree{s.root(), rootScript, []string{string(s)}})
	}
	if err := buildTrees(roots...); err != nil {
		return err
	}
	var layers []tree
	if wantsLayer("Docker") {
		layers = append(layers, tree{dockerLayer(), dockerScript, []string{Debian13.root(), string(Debian13)}})
	}
	if wantsLayer("Firewalld") {
		layers = append(layers, tree{firewalldLayer(), firewalldScript, []string{Debian13.root()}})
	}
	return buildTrees(layers...)
}

// buildTrees builds the trees that the cache lacks, all at once. Other runs wait for them.
func buildTrees(trees ...tree) error {
	if _, err := os.UserCacheDir(); err != nil {
		return err
	}
	// Only root may enter: the roots have setuid programs that get no updates.
	if err := os.MkdirAll(cache(), 0o700); err != nil {
		return err
	}
	cached := func(t tree) bool { return os.Chtimes(t.dir, time.Time{}, time.Now()) == nil }
	if trees = slices.DeleteFunc(trees, cached); len(trees) == 0 {
		return nil
	}
	lock, err := os.Open(cache())
	if err != nil {
		return err
	}
	defer lock.Close()
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX); err != nil {
		return fmt.Errorf("lock %s: %w", cache(), err)
	}
	if trees = slices.DeleteFunc(trees, cached); len(trees) == 0 {
		return nil
	}
	if err := errors.Join(prune(), lab.Need(os.Stderr, map[string]string{
		"mmdebstrap": "mmdebstrap", "/usr/share/keyrings/debian-archive-keyring.gpg": "debian-archive-keyring",
	})); err != nil {
		return err
	}
	var builds []func() error
	for _, t := range trees {
		builds = append(builds, t.startBuild())
	}
	for _, wait := range builds {
		err = errors.Join(err, wait())
	}
	return err
}

// startBuild runs the script.
func (t tree) startBuild() (wait func() error) {
	fmt.Fprintf(os.Stderr, "building %s, once\n", t.dir)
	partial := t.dir + ".partial"
	args := append(slices.Clone(t.args), partial)
	if mirror, err := testenv.DebianSource(context.Background()); err == nil { // else mmdebstrap's default
		args = append(args, mirror)
	}
	var out bytes.Buffer
	cmd := enclosed(t.script, args...)
	cmd.Stdout, cmd.Stderr = &out, &out
	failed := func(err error) error {
		return errors.Join(fmt.Errorf("build %s: %w\n%s", t.dir, err, out.Bytes()[max(0, out.Len()-2000):]), os.RemoveAll(partial))
	}
	if err := cmd.Start(); err != nil {
		return func() error { return failed(err) }
	}
	return func() error {
		if err := cmd.Wait(); err != nil {
			return failed(err)
		}
		return os.Rename(partial, t.dir)
	}
}

// prune deletes what killed builds have left, and roots that nobody uses. The caller has the lock.
func prune() error {
	entries, err := os.ReadDir(cache())
	for _, entry := range entries {
		info, statErr := entry.Info()
		if statErr == nil && (filepath.Ext(entry.Name()) == ".partial" || time.Since(info.ModTime()) > unusedFor) {
			err = errors.Join(err, os.RemoveAll(filepath.Join(cache(), entry.Name())))
		}
	}
	return err
}
