package raftstore

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/raftstore/transport"
)

func TestSavedRolesOutlastTheProcessO12(t *testing.T) {
	t.Parallel()
	options := newNode(t, transport.GenerateKey(), "n1", freeAddress(t)).options
	saved := ""
	for _, next := range []string{`{"db":{"claimed_at":7}}`, "\xff is no JSON", `{}`} {
		s, err := Open(options)
		require.NoError(t, err)
		stored, _ := s.disk.db.Get([]byte("EarshotRoles")) // disks have this key, so it never changes
		assert.Equal(t, saved, string(s.Roles()), "in the store")
		assert.Equal(t, saved, string(stored), "in its database")
		assert.NoError(t, s.SetRoles([]byte(next)))
		saved = next
		s.Close()
		assert.Error(t, s.SetRoles([]byte("late")), "a write to a closed store is no error")
	}
}
