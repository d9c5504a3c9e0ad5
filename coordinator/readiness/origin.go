package readiness

import "earshot/raftstore/cluster"

// This file says which definition of a service counts on a node: the cluster's, or the config file's.

// CheckSource says where a node has the health checks of a service from. All other keys are the cluster's.
type CheckSource int

// The sources of health checks.
const (
	FromCluster CheckSource = iota // and those that the node's config file adds
	FromFile                       // the node's config file keeps the service by hand
	FromNowhere                    // only other nodes' files have them, so the node cannot serve
)

// FileServices has the services of a node's config file.
type FileServices struct {
	byHand  map[string]cluster.Definition
	initial map[string]bool
	own     map[string]bool // the entries without an address; true if one has a check
}

// NewFileServices reads the services that a file keeps by hand, those with `initial: true`, and those for which it has only the
// node's own keys. own is true where these have a check.
func NewFileServices(byHand, initial []cluster.Definition, own map[string]bool) FileServices {
	f := FileServices{map[string]cluster.Definition{}, map[string]bool{}, own}
	for _, d := range byHand {
		f.byHand[d.Name] = d
	}
	for _, d := range initial {
		f.initial[d.Name] = true
	}
	return f
}

// Origin is what counts on a node for one of the cluster's services.
type Origin struct {
	Checks CheckSource
	// InFile is the file's definition, if the checks are the file's. The status warns where it differs.
	InFile cluster.Definition
	// Missing: the file should have the service, and `apply --prune` removes it. A file without services leaves
	// all of them to the cluster, and none has those that a command has made.
	Missing bool
}

// Counts says what counts for a service as the cluster has it, or is about to.
func (f FileServices) Counts(d cluster.Definition) Origin {
	if own, byHand := f.byHand[d.Name]; byHand {
		return Origin{Checks: FromFile, InFile: own}
	}
	checked, hasOwnKeys := f.own[d.Name]
	o := Origin{Missing: len(f.byHand) > 0 && !d.Managed && !f.initial[d.Name] && !hasOwnKeys}
	if d.LocalCheck && !checked {
		o.Checks = FromNowhere
	}
	return o
}
