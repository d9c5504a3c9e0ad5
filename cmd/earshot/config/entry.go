package config

import (
	"errors"
	"fmt"
	"strings"

	"earshot/cmd/earshot/hint"
	"earshot/coordinator/services/servicetext"
)

// This file says how to add a health check that the cluster does not store, such as a script: each node's config
// file needs an entry for the service.

// EntryNeeded refuses a command that gives a service such a check.
type EntryNeeded struct {
	Service string
	Why     string   // the cluster does not store it
	Lines   []string // the keys of the service, with that check
	Adds    bool     // the entry has only that check, which counts beside the stored ones
}

func (n EntryNeeded) Error() string {
	return fmt.Sprintf("service %s: check: the cluster cannot store it: %s", n.Service, n.Why)
}

// AdviseEntry gives a Needed the hint with the whole entry. then is the step after the edit. Other errors stay as they are.
func AdviseEntry(err error, then string) error {
	var n EntryNeeded
	if !errors.As(err, &n) {
		return err
	}
	where := "in place of any entry for " + n.Service
	if n.Adds {
		where = "where it counts beside the stored checks"
	}
	return hint.Add(err, fmt.Sprintf("put this into the config file of each node, %s, and %s:\nservices:\n  %s:\n    %s",
		where, then, servicetext.YAML(n.Service), strings.Join(n.Lines, "\n    ")))
}
