package raftstore

import (
	"testing"

	"earshot/raftstore/transport"
)

func TestSavedRolesOutlastTheProcessO12(t *testing.T) {
	t.Parallel()
	options := newNode(t, transport.GenerateKey(), "n1", freeAddress(t)).options
	saved := ""
	for _, next := range []string{`{"db":{"claimed_at":7}}`, "\xff is no JSON", `{}`} {
		s, err := Open(options)
		if err != nil {
			t.Fatal(err)
		}
		stored, _ := s.disk.db.Get([]byte("EarshotRoles")) // disks have this key, so it never changes
		if string(s.Roles()) != saved || string(stored) != saved {
			t.Errorf("the store has %q and its database %q, want %q", s.Roles(), stored, saved)
		}
		if err := s.SetRoles([]byte(next)); err != nil {
			t.Error(err)
		}
		saved = next
		s.Close()
		if s.SetRoles([]byte("late")) == nil {
			t.Error("a write to a closed store is no error")
		}
	}
}
