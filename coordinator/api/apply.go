package api

import "earshot/raftstore/cluster"

// ApplyRequest asks what the services of the agent's config file would change in the cluster.
type ApplyRequest struct {
	// Prune: remove the services that the file does not have.
	Prune bool `json:"prune"`
}

// The kinds of change of a service.
const (
	ChangeNew     = "new"
	ChangeChanged = "changed"
	ChangeRemoved = "removed"
)

// ApplyPlan has what would change.
type ApplyPlan struct {
	Services []ServiceChange `json:"services"`
	// Left names the services that the file does not have and that stay.
	Left []string `json:"left"`
	// Initial names the services that the file has with `initial: true`, which apply does not change.
	Initial []string `json:"initial,omitempty"`
	// Unicast names the services that keep `mac_mode: unicast` against the file, because the cluster has fallen back to it.
	Unicast []string `json:"unicast,omitempty"`
	// Unserved says, by service, why this node could not serve a new one.
	Unserved map[string]string `json:"unserved,omitempty"`
	// Refused is why the changes cannot be made; empty if they can.
	Refused string `json:"refused,omitempty"`
	Hint    string `json:"hint,omitempty"`
	// Unsafe is why the changes need the operator's --force: no node would serve a service.
	Unsafe string `json:"unsafe,omitempty"`
	// Changes are what Apply takes.
	Changes []cluster.ServiceChange `json:"changes"`
	// Effects has each of Services before and after, with the shared keys as they hold for its address. Seed is
	// the one before.
	Effects []cluster.ServiceChange `json:"effects,omitempty"`
	// NoWayBack names the releases to which the cluster can go back before the changes, but not after them. It is
	// empty: no change prevents the way back to the previous release.
	NoWayBack []string `json:"no_way_back,omitempty"`
}

// Refusal is why the changes must not be applied, or nil. force accepts that no node would serve a service.
func (p ApplyPlan) Refusal(force bool) error {
	switch {
	case p.Refused != "":
		return &RemoteError{Message: p.Refused, Hint: p.Hint}
	case p.Unsafe != "" && !force:
		return &RemoteError{Message: "nothing changed: " + p.Unsafe, Hint: "correct the change or the servers; --force applies it all the same"}
	}
	return nil
}

// ServiceChange is the change of one service.
type ServiceChange struct {
	Name string `json:"name"`
	// Change is "new", "changed" or "removed".
	Change string `json:"change"`
	// Keys are the ones that differ. A new or removed service has all its keys here.
	Keys []KeyChange `json:"keys"`
	// Moves: some packets come to other nodes than before. Open flows stay where they are. New ones
	// wait until all nodes have applied the change.
	Moves bool `json:"moves,omitempty"`
	// Nodes has what each of the service's nodes has found when it tried the change.
	Nodes []Trial `json:"nodes,omitempty"`
	// Nobody: no node would serve the service.
	Nobody bool `json:"nobody,omitempty"`
	// Notes say what stays unchecked or has no effect, and what changes for other services.
	Notes []string `json:"notes,omitempty"`
}

// Trial says whether a node would serve a service after a change.
type Trial struct {
	Node string `json:"node"`
	// Serves is TrialYes, TrialNo or TrialUnknown.
	Serves string `json:"serves"`
	Why    string `json:"why,omitempty"`
}

// The results of a trial.
const (
	TrialYes     = "yes"
	TrialNo      = "no"
	TrialUnknown = "unknown"
)

// KeyChange is a key of a service, with its value before and after.
type KeyChange struct {
	Key  string `json:"key"`
	From string `json:"from"`
	To   string `json:"to"`
}
