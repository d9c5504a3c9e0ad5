package cluster

import (
	"bytes"
	"encoding/json"
	"fmt"
	"strings"

	"earshot/internal/formats"
)

// Commands and states are written in the oldest format that has all of them. So a cluster with
// nodes of several versions goes on until something new is used:
//
//	format 2: witnesses, Forget
//	format 3: ChangeServices, NodeSettings, probation, hash mode sourcenet, balance, fallback,
//	          kernels without a queue
//	format 4: leases of different lengths, the end of one certain restart, a name that is taken over
//	format 5: ranges of ports, two nodes that survive each other
//	format 6: buckets that move when they are idle
//	format 7: health checks in a definition, a service's nodes, local clients, closed ports,
//	          mac_mode unicast
//	format 8: the main service of an address, another seed, esp and gre
//	format 9: one active node, udp_repeat, udp_timeout
//	format 10: grace, the last two nodes as a pair, role_by, follows
//	format 11: quorum_loss last_node

const (
	// CommandFormat is the newest format of commands that this program reads.
	CommandFormat = 11
	// snapshotFormat is the newest format of states that this program reads.
	snapshotFormat = 11
)

// Format is the oldest format that has the command.
func (c Command) Format() int {
	switch {
	case c.Join != nil:
		return c.Join.format()
	case c.Define != nil:
		return c.Define.Definition.format()
	case c.ChangeServices != nil:
		return c.ChangeServices.format()
	case c.KeepFlows != nil, c.SetPair != nil, c.SetRole != nil, c.Pin != nil && c.Pin.Force, c.EndDrain != nil && c.EndDrain.Died > 0:
		return 10
	case c.SetMACs != nil:
		return 7
	case c.HandOver != nil, c.TakeBack != nil:
		return 6
	case c.NodeSettings != nil && c.NodeSettings.Lease > 0,
		c.RestartLease != nil && c.RestartLease.For == 0 && c.RestartLease.Process != 0:
		return 4
	case c.NodeSettings != nil, c.Formed != nil, c.EndProbation != nil,
		c.Assign != nil && len(c.Assign.Shares) > 0,
		c.SetReadiness != nil && len(c.SetReadiness.FallbackReady) > 0:
		return 3
	case c.Forget != nil:
		return 2
	}
	return 1
}

func (c Join) format() int {
	switch {
	case c.Lease > 0 || c.Term > 0:
		return 4
	case c.NoQueue:
		return 3
	case c.Witness || c.Reads > 1:
		return 2
	}
	return 1
}

func (c ChangeServices) format() int {
	format := max(3, formatIf(8, len(c.Main) > 0))
	for _, change := range c.Changes {
		format = max(format, formatIf(8, change.Reseed != 0))
		if change.Definition != nil {
			format = max(format, change.Definition.format())
		}
		// The field Was has the cluster's definition, so all nodes read it. But an older program that replays the log
		// must stop at a field that it does not know, and not skip the command.
		if change.Was != nil && change.Was.format() > 5 {
			format = max(format, change.Was.format())
		}
	}
	return format
}

func (n Node) format() int {
	switch {
	case len(n.MACs) > 0:
		return 7
	case n.Lease > 0:
		return 4
	case n.NoQueue || len(n.FallbackReady) > 0 || len(n.Prefer) > 0 || n.OnProbation || len(n.Failures) > 0:
		return 3
	case n.Witness || n.Reads > 1:
		return 2
	}
	return 1
}

// Format is the oldest format that has all of the state.
func (s *State) Format() int {
	format := 1
	if s.Formed || len(s.Removed) > 0 {
		format = 3
	}
	for _, v := range s.Services {
		format = max(format, v.Definition.format(), formatIf(8, v.Main), formatIf(10, len(v.Barred) > 0))
		format = max(format, formatIf(10, v.Map.Any(func(slot Slot) bool { return len(slot.Fenced) > 0 || slot.Home != "" })))
		if v.ChecksSince > 0 || v.Relay != (Relay{}) {
			format = max(format, 7)
		}
		if v.Remapped > 0 || len(v.Shares) > 0 {
			format = max(format, 3)
		}
	}
	for _, n := range s.Nodes {
		format = max(format, n.format())
	}
	return max(format, formatIf(10, s.Pair.Since > 0 || len(s.Pair.Nodes)+len(s.Pair.Unaware) > 0))
}

// CheckReadable names the nodes that could not read the command. heard has, by server id, the
// formats that nodes said they read and that are not in the state yet.
func (s *State) CheckReadable(c Command, heard map[string]int) error {
	need := c.Format()
	var old []string
	for _, name := range s.NodeNames() {
		n := s.Nodes[name]
		// The node that a command adds anew or removes need not read it.
		subject := c.Join != nil && c.Join.Name == name || c.Forget != nil && c.Forget.Node == name
		if reads := max(n.Reads, heard[n.ServerID], 1); reads < need && !subject {
			old = append(old, name)
		}
	}
	if len(old) > 0 {
		return fmt.Errorf("%w: %s must run %s", ErrOldNode, strings.Join(old, ", "), formats.Readers(need))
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
