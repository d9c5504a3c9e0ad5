package machine

import (
	"fmt"
	"slices"
	"strings"

	"earshot/coordinator/status/warning"
	"earshot/internal/text/words"
	"earshot/raftstore"
	"earshot/raftstore/cluster"
)

// shownChanges is how many changes of one history a warning names. Each renewal of the lease carries its text.
const shownChanges = 12

// LossWarnings has one warning for all changes that were lost when a history of the cluster was given up (P41).
func LossWarnings(st *cluster.State, losses []raftstore.Loss) []warning.Warning {
	if len(losses) == 0 {
		return nil
	}
	var texts []string
	for _, loss := range losses {
		texts = append(texts, describeLoss(st, loss))
	}
	return []warning.Warning{
		warning.HistoryLost.New("%s. Repeat what you still want, and run `earshot status --seen`", strings.Join(texts, ". Later, ")),
	}
}

func describeLoss(st *cluster.State, loss raftstore.Loss) string {
	shown := loss.Changes[:min(len(loss.Changes), shownChanges)]
	text := fmt.Sprintf("%s discarded its own cluster state on %s, in which %s", loss.Node, loss.Time.UTC().Format("2006-01-02 at 15:04 UTC"), strings.Join(shown, "; "))
	more := len(loss.Changes) - len(shown)
	if more > 0 {
		text += fmt.Sprintf("; the log of %s has %d more changes", loss.Node, more)
	}
	var taken []string
	for _, d := range loss.Services {
		v, has := st.Services[d.Name]
		if has && v.Address == d.Address {
			taken = append(taken, d.Name)
		}
	}
	if len(taken) > 0 {
		text += ". The cluster has taken along: " + words.Some(taken, shownChanges)
	}
	return text
}

// LostServices are the services of such histories, which the cluster is to define again. The newest loss comes first.
func LostServices(losses []raftstore.Loss) (all []cluster.Definition) {
	for _, loss := range slices.Backward(losses) {
		all = append(all, loss.Services...)
	}
	return all
}
