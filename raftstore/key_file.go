package raftstore

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"earshot/raftstore/cluster"
	"earshot/raftstore/transport"
)

const (
	// keysFile is in the data directory from the first key rotation on, because the agent cannot write to
	// the key file of the config. Keys never go into Raft's log: it is copied to every node that joins.
	keysFile = "keys.json"
	// keysVersion is the format of keysFile.
	keysVersion = 1
	// formerKeysKept is how many replaced keys a node recognizes, beside the key in its key file.
	formerKeysKept = 64
)

// storedKeys is the content of keysFile.
type storedKeys struct {
	Version  int      `json:"version"`
	Key      string   `json:"key"`
	Next     string   `json:"next,omitempty"`
	Switched bool     `json:"switched,omitempty"`
	Former   []string `json:"former,omitempty"`
	// Notices need no new version: a program that ignores them only cannot notify a removed node.
	Notices map[string]string `json:"notices,omitempty"`
}

// loadKeys returns the keys that a node starts with. The rotated key overrides a configured key that it
// has replaced. A configured key that the node has never had overrides the rotated one: the operator has
// changed the key by hand.
func loadKeys(o Options) (keyState, error) {
	configured := keyState{key: o.Key}
	path := filepath.Join(o.DataDir, keysFile)
	data, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return configured, nil
	}
	if err != nil {
		return keyState{}, fmt.Errorf("read the rotated key: %w", err)
	}
	k, err := decodeKeys(data)
	if err != nil {
		return keyState{}, fmt.Errorf("read the rotated key from %s: %w", path, err)
	}
	switch id := o.Key.ID(); {
	case slices.Contains(k.former, id):
		o.Log.Info("using the rotated key: the key file has an older one", "key_id", k.inUse().ID(), "file", path)
		k = k.withNotice(o.Key) // 0.3.0 kept none
	case !slices.Contains(k.ids(), id):
		o.Log.Warn("the key file has a key that is new to this node: using it instead of the rotated key", "key_id", id, "ignored", path)
		return configured, nil
	}
	return k, nil
}

func decodeKeys(data []byte) (k keyState, err error) {
	var s storedKeys
	if json.Unmarshal(data, &s) != nil { // its error may quote the key
		return k, fmt.Errorf("%w: it is not valid JSON", ErrKeysDamaged)
	}
	if s.Version > keysVersion {
		return k, cluster.ErrVersion
	}
	k = keyState{switched: s.Switched && s.Next != "", former: s.Former, notices: s.Notices}
	k.key, err = transport.ParseKey(s.Key)
	if err == nil && s.Next != "" {
		k.next, err = transport.ParseKey(s.Next)
	}
	if err != nil {
		return k, fmt.Errorf("%w: %w", ErrKeysDamaged, err)
	}
	return k, nil
}

// ErrKeysDamaged means that the file with the rotated key cannot be used.
var ErrKeysDamaged = errors.New("the file is damaged")

// saveKeys replaces the file in one step that survives a power failure.
func saveKeys(dir string, k keyState) error {
	data, err := json.Marshal(storedKeys{
		Version: keysVersion, Key: k.key.Text(), Next: k.next.Text(), Switched: k.switched, Former: k.former, Notices: k.notices,
	})
	if err != nil {
		return err
	}
	path := filepath.Join(dir, keysFile)
	f, err := os.OpenFile(path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	if err := writeAndRename(f, append(data, '\n'), path); err != nil {
		os.Remove(f.Name())
		return err
	}
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// writeAndRename closes the file in any case.
func writeAndRename(f *os.File, data []byte, path string) error {
	_, err := f.Write(data)
	if err := errors.Join(err, f.Chmod(0o600), f.Sync(), f.Close()); err != nil {
		return err
	}
	return os.Rename(f.Name(), path)
}

// Erase deletes the state and the rotated key from the data directory of a node that has left. Other
// files stay. No agent may run.
func Erase(dir string) error {
	for _, name := range append(copiesIn(dir), "snapshots", "raft.db", keysFile, keysFile+".new", LeaveToForm, upgradedFile) {
		if err := os.RemoveAll(filepath.Join(dir, name)); err != nil {
			return fmt.Errorf("erase data directory: %w", err)
		}
	}
	return nil
}
