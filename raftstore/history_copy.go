package raftstore

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"earshot/raftstore/cluster"
)

// When a history has lost, the operator gets a copy of its files, and a list of how it differed from the winner.

const (
	// copyPrefix begins the name of such a copy. It lies in the data directory, because the agent can write nowhere
	// else.
	copyPrefix = "replaced-"
	copiesKept = 3
)

// keepCopy copies the log and the snapshots, and returns the directory of the copy, or "none". It returns no error,
// because a full disk must not keep the node from its cluster.
func (s *Store) keepCopy() string {
	dir := s.options.DataDir
	if dir == "" {
		return "none"
	}
	old := copiesIn(dir)
	to, err := makeCopy(dir)
	if err != nil {
		s.log.Error("cannot back up the outdated state of the cluster", "error", errors.Join(err, os.RemoveAll(to)))
		return "none"
	}
	for _, name := range old[:max(len(old)+1-copiesKept, 0)] {
		_ = os.RemoveAll(filepath.Join(dir, name)) // the next copy tries again
	}
	return to
}

// makeCopy returns the directory that it has made, also after a failure.
func makeCopy(dir string) (to string, err error) {
	to, err = os.MkdirTemp(dir, copyPrefix+time.Now().UTC().Format("20060102T150405Z")+"-")
	if err != nil {
		return "", err
	}
	return to, errors.Join(copyFile(filepath.Join(dir, "raft.db"), filepath.Join(to, "raft.db")),
		os.CopyFS(filepath.Join(to, "snapshots"), os.DirFS(filepath.Join(dir, "snapshots"))))
}

// copiesIn names the copies in a data directory, the oldest first.
func copiesIn(dir string) (names []string) {
	all, _ := os.ReadDir(dir) // then none is known
	for _, one := range all {
		if one.IsDir() && strings.HasPrefix(one.Name(), copyPrefix) {
			names = append(names, one.Name())
		}
	}
	return names
}

func copyFile(from, to string) error {
	source, err := os.Open(from)
	if err != nil {
		return err
	}
	defer source.Close()
	target, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(target, source)
	return errors.Join(err, target.Sync(), target.Close())
}

// lostChanges describes the operators' settings in which the lost state differs from the kept state. The services that
// are gone come first.
func lostChanges(lost, kept *cluster.State) []string {
	var gone, all []string
	note := func(differs bool, format string, args ...any) {
		if differs {
			all = append(all, fmt.Sprintf(format, args...))
		}
	}
	for name, v := range lost.Services {
		now, stays := kept.Services[name]
		differences := v.Differences(now.Definition)
		if !stays {
			gone = append(gone, fmt.Sprintf("service %s existed at %s", name, v.Address.Addr()))
		}
		note(stays && len(differences) > 0, "service %s had %s", name, strings.Join(differences, " and "))
		note(stays && pinsOf(v) != pinsOf(now), "service %s had other pins", name)
		note(stays && v.FollowsPrimary() && v.Map.At(0).Owner != now.Map.At(0).Owner, "%s was the primary of %s", v.Map.At(0).Owner, name)
	}
	for name := range kept.Services {
		note(lost.Removed[name], "service %s was removed", name)
	}
	for name, n := range lost.Nodes {
		now, stays := kept.Nodes[name]
		note(!stays, "%s was a member", name)
		note(stays && n.Out && !now.Out, "%s was out", name)
		note(!n.Out && now.Out, "%s was in", name)
	}
	for name := range kept.Nodes {
		_, was := lost.Nodes[name]
		note(!was, "%s was no member", name)
	}
	slices.Sort(gone)
	slices.Sort(all)
	return append(gone, all...)
}

func inWords(changes []string) string { return cmp.Or(strings.Join(changes, "; "), "nothing") }

func pinsOf(v cluster.Service) string {
	var pins strings.Builder
	for bucket, slot := range v.Map.All() {
		if slot.Pin != "" {
			fmt.Fprintln(&pins, bucket, slot.Pin)
		}
	}
	return pins.String()
}
