package cluster

import (
	"cmp"
	"errors"
	"fmt"

	"earshot/hashmode"
)

// Definition.Active says how many nodes serve at a time.
const (
	ActiveAll = "all" // each one its share of the clients
	ActiveOne = "one" // the owner of the only bucket, which alone has the address
)

// OneActive reports whether the service has `active: one`.
func (d Definition) OneActive() bool { return d.Active == ActiveOne }

// Settled returns the definition with the values that follow from `active: one`. The keys for equal peers get fixed
// values (O6), and quorum_loss defaults to fence (O5).
func (d Definition) Settled() Definition {
	if !d.OneActive() {
		return d
	}
	d.Hash, d.Prefix, d.Buckets, d.MACMode = hashmode.SourceIP, 0, 1, MACModeUnicast
	d.Drain, d.OnFail, d.Fallback, d.FallbackChecks = 0, OnFailCut, FallbackRefuse, nil
	d.Balance, d.MoveWhen, d.LocalClients, d.UDPRepeat = "", "", "", false
	if d.RoleBy == "" { // it can have no grace, so "0s" says nothing
		d.Grace = max(d.Grace, 0)
	}
	d.QuorumLoss = cmp.Or(d.QuorumLoss, QuorumLossFence)
	return d
}

// Applies reports whether the key can be given for the service.
func (k Key) Applies(d Definition) bool {
	return !(k.OfPeers && d.OneActive()) && !(k.OfRole && d.Follows != "")
}

func (d Definition) checkActive() error {
	if diffs := d.Differences(d.Settled()); len(diffs) > 0 {
		return fmt.Errorf("active: one does not go with %s", diffs[0])
	}
	if d.OneActive() && d.QuorumLoss == QuorumLossLastNode {
		return errors.New("active: one does not go with quorum_loss: last_node, because a partition would make several nodes active: use fence or survive")
	}
	return d.checkRole()
}
