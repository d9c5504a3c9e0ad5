package cluster

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// Formats 1 to 11 only added fields, so one decoder reads them all. What a later format brings gets a case in
// Command.Format and State.Format, and must wait for an operator: the release before must read the rest.

const (
	// NewestFormat is the newest format of commands that this program reads.
	NewestFormat = 11
	// BaseFormat is what the previous release reads. A member that the state has with less is
	// down, and must be upgraded before it starts.
	BaseFormat = 11
	// snapshotFormat is the newest format of states that this program reads.
	snapshotFormat = 11
)

// Format is the format that a node must read for the command.
func (Command) Format() int { return BaseFormat }

// Format is the format that a node must read for the state.
func (*State) Format() int { return BaseFormat }

// CheckReadable names the nodes that could not read the command.
func (s *State) CheckReadable(c Command) error {
	old := slices.DeleteFunc(s.NodeNames(), func(name string) bool { return max(s.Nodes[name].Reads, BaseFormat) >= c.Format() })
	if len(old) > 0 {
		return fmt.Errorf("%w: upgrade %s", ErrOldNode, strings.Join(old, ", "))
	}
	return nil
}

// storedState is the stored form of a State.
type storedState struct {
	Version int    `json:"version"`
	State   *State `json:"state"`
}

// Encode writes the state as a snapshot.
func (s *State) Encode() ([]byte, error) {
	return json.Marshal(storedState{Version: s.Format(), State: s})
}

// DecodeState reads what Encode writes. Its error is ErrVersion if this program is too old for it.
func DecodeState(data []byte) (*State, error) {
	var version struct {
		Version int `json:"version"`
	}
	if err := json.Unmarshal(data, &version); err != nil {
		return nil, fmt.Errorf("decode snapshot: %w", err)
	}
	if version.Version < 1 || version.Version > snapshotFormat {
		return nil, fmt.Errorf("decode snapshot: %w", ErrVersion)
	}
	snap := storedState{State: NewState()}
	if err := decodeState(data, &snap); err != nil {
		return nil, fmt.Errorf("decode snapshot: %w", err)
	}
	return snap.State, nil
}

// decodeState reads a part of a snapshot. An unknown field is ErrVersion: without it, this state would differ from the
// other nodes' state.
func decodeState(data []byte, into any) error {
	if err := json.Unmarshal(data, into); err != nil {
		return err
	}
	if err := decodeStrictly(data, into); err != nil {
		return fmt.Errorf("%w: %w", ErrVersion, err)
	}
	return nil
}

// decodeStrictly refuses unknown fields.
func decodeStrictly(data []byte, into any) error {
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	return dec.Decode(into)
}
