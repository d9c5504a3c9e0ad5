package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestANodeWithANewDiskBeginsAnew(t *testing.T) {
	s := three(t)
	s = mustApply(t, s, Command{NodeDead: &NodeDead{Node: "a", Term: 1, Epoch: s.Epoch, Moves: []Move{{Service: "web", Buckets: "0-7", To: "b"}}}})
	s = mustApply(t, s, Command{Join: &Join{Name: "a", ServerID: "new", Listen: "a", Weight: 1}})
	if n := s.Nodes["a"]; n.Failed || n.ServerID != "new" || n.Changed != s.Index {
		t.Errorf("after a new disk: %+v", n)
	}
}

func TestNodeSettingsAreForOneDataDirectory(t *testing.T) {
	s := three(t)
	enter := func(p NodeSettings) (*State, error) {
		return s.Apply(s.Index+1, 3, Command{NodeSettings: &p})
	}
	next, err := enter(NodeSettings{Node: "a", ServerID: "id-a", Weight: 0})
	if err != nil || next.Nodes["a"].Weight != 0 || next.Epoch != s.Epoch+1 {
		t.Errorf("weight %d, epoch %d after %d, %v", next.Nodes["a"].Weight, next.Epoch, s.Epoch, err)
	}
	if again, err := next.Apply(next.Index+1, 3, Command{NodeSettings: &NodeSettings{Node: "a", ServerID: "id-a"}}); err != nil || again.Epoch != next.Epoch {
		t.Errorf("the same again: epoch %d after %d, %v", again.Epoch, next.Epoch, err)
	}
	for _, c := range []struct {
		settings NodeSettings
		want     error
	}{
		{NodeSettings{Node: "a", ServerID: "before", Weight: 2}, ErrUnknownNode},
		{NodeSettings{Node: "x", ServerID: "id-x", Weight: 2}, ErrUnknownNode},
		{NodeSettings{Node: "a", ServerID: "id-a", Weight: -1}, ErrCommand},
		{NodeSettings{Node: "a", ServerID: "id-a", Weight: MaxWeight + 1}, ErrCommand},
	} {
		if next, err := enter(c.settings); !errors.Is(err, c.want) || next.Epoch != s.Epoch {
			t.Errorf("%+v: %v", c.settings, err)
		}
	}
}

// A node that starts again has the longer one of its old and its new lease, until it says that the
// old one is over.
func TestLeasesInTheState(t *testing.T) {
	lease := func(s *State) time.Duration { return s.Nodes["a"].Lease }
	with := func(id string, lease time.Duration) Command {
		return Command{Join: &Join{Name: "a", ServerID: id, Listen: "a:1", Weight: 1, Reads: NewestFormat, Lease: lease}}
	}
	s := replay(t, with("1", time.Second), with("1", 3*time.Second))
	assert.Equal(t, 3*time.Second, lease(s), "longer")
	s = replay(t, with("1", 3*time.Second), with("1", time.Second))
	assert.Equal(t, 3*time.Second, lease(s), "shorter, of the same directory")
	s = replay(t, with("1", 3*time.Second), with("2", time.Second))
	assert.Equal(t, time.Second, lease(s), "of another directory")
	s = replay(t, with("1", 3*time.Second), Command{NodeSettings: &NodeSettings{Node: "a", ServerID: "1", Lease: time.Second}})
	assert.Equal(t, time.Second, lease(s), "when the old one is over")
	s = replay(t, with("1", 3*time.Second), Command{NodeSettings: &NodeSettings{Node: "a", ServerID: "1", Weight: 2}})
	assert.Equal(t, 3*time.Second, lease(s), "when nothing is said")
}

// P7: a data directory takes over a name only in the term in which the node was declared dead.
func TestJoinTakesANameOverOnlyInTheTermOfTheDeathP7(t *testing.T) {
	s := replay(t, join("a"))
	takeover := func(term uint64) error {
		c := Command{Join: &Join{Name: "a", ServerID: "other", Listen: "a:1", Weight: 1, Term: term}}
		_, err := s.Apply(100, 7, c)
		return err
	}
	assert.Error(t, takeover(6), "by the word of a leader of an earlier term")
	assert.NoError(t, takeover(7))
}
