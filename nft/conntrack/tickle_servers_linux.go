package conntrack

import (
	"errors"
	"maps"
	"slices"

	"earshot/hashmode"
	"earshot/internal/sockets"
	"earshot/nft/internal/tcpreset"
	"earshot/nft/spec"
)

// TickleServers has the server of each TCP connection in the buckets send an ACK. That works as a keepalive: a client
// that has lost the connection replies with a reset, and any other client goes on (rule G4). services must be all
// services of the node.
func (t *Table) TickleServers(services []spec.Service, buckets map[string]hashmode.Set) error {
	vips, err := spec.ByAddress(services)
	if err != nil {
		return err
	}
	all, err := t.connectionsIn(vips, buckets)
	if err != nil {
		return err
	}
	byInterface := map[string][]natFlow{}
	for _, p := range all {
		ifname := vips[p.flow().Server.Addr()].Interface
		byInterface[ifname] = append(byInterface[ifname], p)
	}
	failed := []error{t.ignoreWindowsOf(all)}
	for ifname, some := range byInterface {
		_, err = t.sendResets(some, ifname, tickleServers)
		failed = append(failed, err)
	}
	return errors.Join(failed...)
}

// connectionsIn lists the open connections in the buckets, both with a local server and forwarded.
func (t *Table) connectionsIn(vips addresses, buckets map[string]hashmode.Set) (all []natFlow, err error) {
	open, err := t.sockets(sockets.Open)
	if err != nil {
		return nil, err
	}
	translated, err := t.openTranslations(slices.Collect(maps.Keys(vips))...)
	if err != nil {
		return nil, err
	}
	given := t.inBuckets(vips, buckets)
	for _, s := range open {
		if flow := translated.flowOf(tupleByID(s)); given(flow) {
			all = append(all, natFlow{flow.pack(), tupleByID(s).pack()})
		}
	}
	return append(all, translated.natFlows(open, given)...), nil
}

func tickleServers(a *tcpreset.Aborter, all []natFlow) (ended int, err error) {
	return tickleNearEnds(a, all, natFlow.nearServer)
}
