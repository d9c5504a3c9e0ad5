// Package downgrade knows to which releases a cluster can go back. One entry of a newer format in the log stops an
// older agent for good. So agents write none by themselves, and an operator's plan names the releases that it rules out.
package downgrade

import (
	"errors"
	"fmt"
	"maps"
	"strings"

	"earshot/internal/formats"
	"earshot/raftstore/cluster"
)

var releases = formats.Releases()

// ErrUnplanned refuses an entry that would rule out a release, although no plan has said so.
var ErrUnplanned = errors.New("only `earshot apply` and `earshot service` make such a change")

// possible lists the releases that read the state.
func possible(st *cluster.State) []formats.Release {
	format := st.Format()
	for i, r := range releases {
		if r.Reads >= format {
			return releases[i:]
		}
	}
	return nil
}

// RuledOut names the releases that read the state, but not the command.
func RuledOut(st *cluster.State, c cluster.Command) (names []string) {
	format := c.Format()
	if format <= releases[0].Reads { // a failover need not wait for a scan of all maps
		return nil
	}
	for _, r := range possible(st) {
		if r.Reads < format {
			names = append(names, r.Name)
		}
	}
	return names
}

// Announced names the releases that a plan rules out. A cluster that never had a service has nothing to go back to.
func Announced(st *cluster.State, c cluster.Command) []string {
	if len(st.Services)+len(st.Removed) == 0 {
		return nil
	}
	return RuledOut(st, c)
}

// NeedKeyFile names the releases that read the state, but no rotated key.
func NeedKeyFile(st *cluster.State) (names []string) {
	for _, r := range possible(st) {
		if !r.RotatedKey {
			names = append(names, r.Name)
		}
	}
	return names
}

// Check returns ErrUnplanned if an agent must not write the command by itself.
func Check(st *cluster.State, c cluster.Command) error {
	if addsServices(st, c) && isNew(st) {
		return nil
	}
	names := RuledOut(st, c)
	if len(names) == 0 {
		return nil
	}
	return fmt.Errorf("the cluster could not go back to %s: %w", strings.Join(names, ", "), ErrUnplanned)
}

// addsServices is false for a service that the state has. An agent may propose one while it replays its log.
func addsServices(st *cluster.State, c cluster.Command) bool {
	if c.Define != nil {
		_, known := st.Services[c.Define.Definition.Name]
		return !known
	}
	return c.ChangeServices != nil && len(c.ChangeServices.Changes) > 0
}

// isNew reports whether the cluster is being set up. Its first services decide its format.
func isNew(st *cluster.State) bool {
	return !st.Formed || len(st.Services)+len(st.Removed) == 0
}

// AsOldest returns the state as if all nodes ran the oldest release that reads it. Defaults that are chosen for that
// state pass Check.
func AsOldest(st *cluster.State) *cluster.State {
	left := possible(st)
	if isNew(st) || len(left) == 0 {
		return st
	}
	old := *st
	old.Nodes = maps.Clone(st.Nodes)
	for name, n := range old.Nodes {
		n.Reads = min(n.Reads, left[0].Reads)
		old.Nodes[name] = n
	}
	return &old
}
