package raftstore

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"reflect"
	"testing"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"go.etcd.io/bbolt"
)

func testDatabase(t *testing.T, path string) *database {
	t.Helper()
	d, err := openDatabase(path)
	require.NoError(t, err)
	t.Cleanup(func() {
		assert.NoError(t, d.Close())
	})
	return d
}

// entries returns log entries from first to last.
func entries(first, last uint64) []*raft.Log {
	var all []*raft.Log
	for i := first; i <= last; i++ {
		all = append(all, &raft.Log{
			Index: i, Term: 1 + i/100, Type: raft.LogCommand, Data: bytes.Repeat([]byte{byte(i)}, 100),
			AppendedAt: time.Unix(1_700_000_000, int64(i)).UTC(),
		})
	}
	return all
}

// assertLogRange makes sure that the log has the entries from first to last, and no others.
func assertLogRange(t *testing.T, d *database, first, last uint64) {
	t.Helper()
	gotFirst, err1 := d.FirstIndex()
	gotLast, err2 := d.LastIndex()
	if gotFirst != first || gotLast != last || err1 != nil || err2 != nil {
		t.Errorf("the log goes from %d to %d, not from %d to %d: %v, %v", gotFirst, gotLast, first, last, err1, err2)
	}
	if first == 0 {
		return
	}
	for _, want := range entries(first, last) {
		var got raft.Log
		if err := d.GetLog(want.Index, &got); err != nil || !reflect.DeepEqual(&got, want) {
			t.Fatalf("entry %d is %+v, not %+v: %v", want.Index, got, *want, err)
		}
	}
	for _, index := range []uint64{first - 1, last + 1} {
		assert.ErrorIs(t, d.GetLog(index, &raft.Log{}), raft.ErrLogNotFound, "entry %d, which is not there", index)
	}
}

func TestDatabaseKeepsTheLog(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), "raft.db")
	d := testDatabase(t, path)
	assertLogRange(t, d, 0, 0)
	require.NoError(t, errors.Join(d.StoreLogs(entries(1, 2000)), d.StoreLog(entries(2001, 2001)[0])))
	assertLogRange(t, d, 1, 2001)
	for _, step := range []struct{ from, to, first, last uint64 }{
		{from: 1, to: 1200, first: 1201, last: 2001},    // the beginning, after a snapshot
		{from: 1900, to: 2001, first: 1201, last: 1899}, // the end, which a new leader does not have
		{from: 1, to: 1200, first: 1201, last: 1899},    // nothing
		{from: 1900, to: 5000, first: 1201, last: 1899}, // nothing
	} {
		require.NoError(t, d.DeleteRange(step.from, step.to))
		assertLogRange(t, d, step.first, step.last)
	}
	require.NoError(t, d.Close())
	d = testDatabase(t, path)
	assertLogRange(t, d, 1201, 1899)
	require.NoError(t, errors.Join(d.StoreLogs(entries(1899, 1950)), d.DeleteRange(1201, 1949)))
	assertLogRange(t, d, 1950, 1950)
	require.NoError(t, d.DeleteRange(0, 1950))
	assertLogRange(t, d, 0, 0)
}

func TestDatabaseKeepsSettings(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	d := testDatabase(t, path)
	key, number := []byte("key"), []byte("number")
	if _, err := d.Get(key); !errors.Is(err, ErrKeyNotFound) || err.Error() != "not found" {
		t.Errorf("a missing key: %v", err)
	}
	if _, err := d.GetUint64(number); !errors.Is(err, ErrKeyNotFound) || err.Error() != "not found" {
		t.Errorf("a missing number: %v", err)
	}
	require.NoError(t, errors.Join(d.Set(key, []byte("old")), d.Set(key, []byte("new")), d.SetUint64(number, 1<<40+7)))
	require.NoError(t, d.Close())
	d = testDatabase(t, path)
	if got, err := d.Get(key); err != nil || string(got) != "new" {
		t.Errorf("the key has %q, %v", got, err)
	}
	if got, err := d.GetUint64(number); err != nil || got != 1<<40+7 {
		t.Errorf("the number is %d, %v", got, err)
	}
	_, err := d.GetUint64(key)
	assert.Error(t, err, "a text was read as a number")
}

// writes returns how many transactions the function writes.
func writes(t *testing.T, d *database, f func() error) int {
	t.Helper()
	id := func() (id int) {
		err := d.bolt.View(func(tx *bbolt.Tx) error {
			id = tx.ID()
			return nil
		})
		require.NoError(t, err)
		return id
	}
	before := id()
	require.NoError(t, f())
	return id() - before
}

func TestDatabaseWritesNothingTwice(t *testing.T) {
	path := filepath.Join(t.TempDir(), "raft.db")
	d := testDatabase(t, path)
	candidate := []byte("LastVoteCand")
	vote := func(term uint64, name string) func() error {
		return func() error {
			return errors.Join(d.SetUint64([]byte(keyVoteTerm), term), d.Set(candidate, []byte(name)))
		}
	}
	for _, step := range []struct {
		name  string
		write func() error
		want  int
	}{
		{name: "a term", write: func() error { return d.SetUint64(keyCurrentTerm, 4) }, want: 1},
		{name: "the same term", write: func() error { return d.SetUint64(keyCurrentTerm, 4) }, want: 0},
		{name: "a vote", write: vote(4, "n1"), want: 1},
		{name: "a vote for the same node", write: vote(5, "n1"), want: 1},
	} {
		assert.Equal(t, step.want, writes(t, d, step.write), "%s: transactions", step.name)
	}
	require.NoError(t, d.Close())
	d = testDatabase(t, path)
	term, err := d.GetUint64([]byte(keyVoteTerm))
	if name, err2 := d.Get(candidate); term != 5 || string(name) != "n1" || err != nil || err2 != nil {
		t.Errorf("the vote is for %q in term %d: %v, %v", name, term, err, err2)
	}
}

// The agent writes keys of its own at any time, also between the two halves of a vote.
func TestAnotherKeyDoesNotTakeTheTermOfAVote(t *testing.T) {
	d := testDatabase(t, filepath.Join(t.TempDir(), "raft.db"))
	term, candidate := []byte(keyVoteTerm), []byte(keyVoteCandidate)
	require.NoError(t, errors.Join(d.SetUint64(term, 4), d.Set(candidate, []byte("n1")), d.SetUint64(term, 5), d.Set(keyArmed, []byte("true"))))
	if got, err := d.GetUint64(term); got != 5 || err != nil {
		t.Errorf("the term of the vote reads %d: %v", got, err)
	}
	assert.Equal(t, 1, writes(t, d, func() error { return d.Set(candidate, []byte("n1")) }), "the vote's own transactions")
	if stored, err := d.Get(term); err != nil || !bytes.Equal(stored, encodeNumber(5)) {
		t.Errorf("the file has the term %v: %v", stored, err)
	}
}

// A leader has voted for itself. database relies on the order in which Raft writes a vote.
func TestTheVoteOfALeaderIsOnItsDisk(t *testing.T) {
	t.Parallel()
	_, leader := newCluster(t, 3)
	term := leader.Leadership().Term
	leader.stop()
	d := testDatabase(t, filepath.Join(leader.options.DataDir, "raft.db"))
	voted, err := d.GetUint64([]byte(keyVoteTerm))
	require.NoError(t, err)
	assert.GreaterOrEqual(t, voted, term, "the term of its last vote, and the term in which it led")
	_, err = d.Get([]byte("LastVoteCand"))
	assert.NoError(t, err, "candidate")
}

// A crash leaves any part of a write: bbolt writes the pages, and then a page that names them.
func TestDatabaseSurvivesACrashWithinAWrite(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	path := filepath.Join(dir, "raft.db")
	d := testDatabase(t, path)
	require.NoError(t, d.StoreLogs(entries(1, 300)))
	before := readFile(t, path)
	require.NoError(t, d.StoreLogs(entries(301, 310)))
	after := readFile(t, path)
	page := os.Getpagesize()
	var changed []int
	for at := 0; at < len(after); at += page {
		if at >= len(before) || !bytes.Equal(before[at:at+page], after[at:at+page]) {
			changed = append(changed, at)
		}
	}
	if len(changed) < 3 || changed[0] >= 2*page {
		t.Fatalf("the write changed the pages at %d", changed)
	}
	crashed := append(bytes.Clone(before), make([]byte, len(after)-len(before))...)
	for i, at := range append(changed[1:], changed[0]) { // the first two pages name the others
		copied := filepath.Join(dir, "crashed.db")
		require.NoError(t, os.WriteFile(copied, crashed, 0o600))
		d := testDatabase(t, copied)
		assertLogRange(t, d, 1, 300)
		require.NoError(t, errors.Join(d.StoreLogs(entries(301, 400)), d.Close()), "after %d pages", i)
		copy(crashed[at:at+page], after[at:at+page])
	}
	assert.True(t, bytes.Equal(crashed, after), "the last step is not the whole write")
}

func readFile(t *testing.T, path string) []byte {
	t.Helper()
	data, err := os.ReadFile(path)
	require.NoError(t, err)
	return data
}
