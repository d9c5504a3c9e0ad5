package raftstore

import (
	"errors"
	"fmt"
)

// keyRoles is in raft.db.
var keyRoles = []byte("EarshotRoles")

// Roles is what SetRoles had written when the store opened.
func (s *Store) Roles() []byte { return s.roles }

// SetRoles saves what only this node knows of its roles in the services with one active node.
func (s *Store) SetRoles(data []byte) error {
	if err := s.disk.db.Set(keyRoles, data); err != nil {
		return fmt.Errorf("write to %s: %w", s.disk.path, err)
	}
	return nil
}

func (s *Store) readRoles() (err error) {
	s.roles, err = s.disk.db.Get(keyRoles)
	if err != nil && !errors.Is(err, ErrKeyNotFound) {
		return fmt.Errorf("read this node's roles: %w", err)
	}
	return nil
}
