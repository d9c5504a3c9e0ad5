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
	"earshot/internal/testenv"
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

// buildRoots builds the roots that the cache lacks, all at once. Other runs wait for them.
func buildRoots(suites []Suite) error {
	if _, err := os.UserCacheDir(); err != nil {
		return err
	}
	// Only root may enter: the roots have setuid programs that get no updates.
	if err := os.MkdirAll(cache(), 0o700); err != nil {
		return err
	}
	cached := func(s Suite) bool { return os.Chtimes(s.root(), time.Time{}, time.Now()) == nil }
	if suites = slices.DeleteFunc(suites, cached); len(suites) == 0 {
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
	if suites = slices.DeleteFunc(suites, cached); len(suites) == 0 {
		return nil
	}
	if err := errors.Join(prune(), lab.Need(os.Stderr, map[string]string{
		"mmdebstrap": "mmdebstrap", "/usr/share/keyrings/debian-archive-keyring.gpg": "debian-archive-keyring",
	})); err != nil {
		return err
	}
	var builds []func() error
	for _, s := range suites {
		builds = append(builds, s.startBuild())
	}
	for _, wait := range builds {
		err = errors.Join(err, wait())
	}
	return err
}

// startBuild runs root.sh.
func (s Suite) startBuild() (wait func() error) {
	fmt.Fprintf(os.Stderr, "building %s, once\n", s.root())
	partial := s.root() + ".partial"
	args := []string{string(s), partial}
	if mirror, err := testenv.DebianSource(context.Background()); err == nil { // else mmdebstrap's default
		args = append(args, mirror)
	}
	var out bytes.Buffer
	cmd := enclosed(rootScript, args...)
	cmd.Stdout, cmd.Stderr = &out, &out
	err := cmd.Start()
	return func() error {
		if err == nil {
			err = cmd.Wait()
		}
		if err != nil {
			return errors.Join(fmt.Errorf("build Debian %s: %w\n%s", s, err, out.Bytes()[max(0, out.Len()-2000):]), os.RemoveAll(partial))
		}
		return os.Rename(partial, s.root())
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
