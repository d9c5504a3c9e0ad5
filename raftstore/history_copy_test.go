package raftstore

import (
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/raftstore/cluster"
)

func TestTheLastThreeHistoriesAreKeptP41(t *testing.T) {
	asVoter(t, "a failed copy replaces none", func(v *loneVoter) {
		dir := v.t.TempDir()
		v.options.DataDir, v.log = dir, logger("a")
		require.NoError(v.t, os.Mkdir(filepath.Join(dir, "snapshots"), 0o700))
		files := []string{"raft.db", "snapshots/state"}
		for _, name := range files {
			require.NoError(v.t, os.WriteFile(filepath.Join(dir, name), []byte(name), 0o600))
		}
		archive := filepath.Join(dir, copyPrefix+"old.tar") // an operator's file is no copy
		require.NoError(v.t, os.WriteFile(archive, nil, 0o600))
		var made []string
		for range 4 {
			made = append(made, filepath.Base(v.keepCopy()))
			time.Sleep(time.Second)
		}
		for _, name := range files {
			data, err := os.ReadFile(filepath.Join(dir, made[3], name))
			require.NoError(v.t, errors.Join(err, os.Remove(filepath.Join(dir, name))))
			assert.Equal(v.t, name, string(data), "content")
		}
		assert.Equal(v.t, "none", v.keepCopy(), "a copy without raft.db")
		assert.True(v.t, slices.Equal(copiesIn(dir), made[1:]), "the last three")
	})
}

func TestTheLostChangesAreNamedP41(t *testing.T) {
	lost, kept := historyOf("a", "", "abc").state, historyOf("a", "", "abd").state
	lost.Nodes["a"], kept.Nodes["b"] = cluster.Node{Out: true}, cluster.Node{Out: true}
	lost.Removed = map[string]bool{"old": true}
	lost.Services["new"], kept.Services["old"] = serviceWith(t, "a", ""), serviceWith(t, "a", "")
	lost.Services["db"], kept.Services["db"] = serviceWith(t, "a", "a"), serviceWith(t, "b", "")
	want := "service new existed at 192.0.2.1; a was out; a was the primary of db; b was in; c was a member; d was no member; " +
		"service db had other pins; service old was removed"
	for other, want := range map[*cluster.State]string{kept: want, lost: "nothing"} {
		got := inWords(lostChanges(lost, other))
		assert.Equal(t, want, got)
	}
}

// serviceWith is a database with one bucket.
func serviceWith(t *testing.T, owner, pin string) (v cluster.Service) {
	v.Address, v.Active, v.RoleBy = netip.MustParsePrefix("192.0.2.1/24"), cluster.ActiveOne, cluster.RoleByDatabase
	require.NoError(t, v.Map.UnmarshalJSON(fmt.Appendf(nil, `[{"n":1,"owner":%q,"pin":%q}]`, owner, pin)))
	return v
}

func TestLostChangesNameOnlyOperatorCommandsP41(t *testing.T) {
	lost, kept := cluster.NewState(), cluster.NewState()
	lost.Nodes["c"] = cluster.Node{Out: true}
	lost.Services["gone"] = serviceWith(t, "a", "a")
	before, now := serviceWith(t, "a", ""), cluster.Service{}
	require.NoError(t, now.Map.UnmarshalJSON([]byte(`[{"n":2,"owner":"b"}]`)))
	before.Definition, now.Definition = cluster.Definition{Buckets: 1}, cluster.Definition{Buckets: 2}
	lost.Services["web"], kept.Services["web"] = before, now
	got := inWords(lostChanges(lost, kept))
	want := "service gone existed at 192.0.2.1; c was a member; service web had buckets: 1, not 2"
	assert.Equal(t, want, got)
}

func TestACopyEndsAtItsFirstErrorP41(t *testing.T) {
	asVoter(t, "of a directory", func(v *loneVoter) {
		var log strings.Builder
		v.log = slog.New(slog.NewTextHandler(&log, nil))
		assert.Equal(v.t, "none", v.keepCopy(), "a copy without a directory")
		assert.Equal(v.t, "", log.String(), "log")
		v.options.DataDir = filepath.Join(v.t.TempDir(), "missing")
		assert.Equal(v.t, "none", v.keepCopy(), "a copy without a place")
		assert.True(v.t, strings.Contains(log.String(), "cannot back up"), "it says so")
		assert.False(v.t, strings.Contains(log.String(), "raft.db"), "it has tried a file")
	})
	asVoter(t, "of a file", func(v *loneVoter) {
		file := filepath.Join(v.t.TempDir(), "file")
		require.ErrorIs(v.t, copyFile(file, file), os.ErrNotExist)
		require.NoError(v.t, os.WriteFile(file, nil, 0o600))
		require.ErrorIs(v.t, copyFile(file, file), os.ErrExist)
	})
}

func TestACopyLeavesNoFileOpenP41(t *testing.T) {
	dir := t.TempDir()
	from := filepath.Join(dir, "from")
	require.NoError(t, errors.Join(os.WriteFile(from, nil, 0o600), copyFile(from, filepath.Join(dir, "to"))))
	descriptors, _ := filepath.Glob("/proc/self/fd/*") // the pattern is valid
	for _, descriptor := range descriptors {
		file, _ := os.Readlink(descriptor) // another test may have closed it
		assert.NotEqual(t, dir, filepath.Dir(file), "%s is open", file)
	}
}
