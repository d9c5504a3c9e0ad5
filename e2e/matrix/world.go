package main

import (
	"maps"
	"slices"
	"time"
)

// An effect is what the lab has done to a node.
type effect uint

const harmless effect = 0

const (
	// noClients: it cannot serve a new client.
	noClients effect = 1 << iota
	// noPeers: its agent reaches no other one by TCP.
	noPeers
	// impaired: it can serve, but Earshot may take it for failed.
	impaired
	// checkFails, by the server's fault or the check's own. No grace applies to that.
	checkFails
	// losesSockets: its connections end by themselves.
	losesSockets
	agentHangs
	agentDead
	powerless
	// orderly: it has told the cluster that it goes.
	orderly
	// wiped: it returns without its data, and so needs a quorum of the others.
	wiped
	noGatewayReplies

	serverFails = noClients | checkFails
	serverDead  = serverFails | losesSockets
	off         = noClients | noPeers | losesSockets | powerless
)

func (e effect) has(all effect) bool  { return e&all == all }
func (e effect) any(some effect) bool { return e&some != 0 }

// A world is what the lab knows of a site during one phase.
type world struct {
	cell    cell
	serving []string
	witness string
	leader  string

	// byEvent and byOthers are the effects of the event, and those of a boot or of what follows.
	byEvent, byOthers map[string]effect
	// since is when a node's effects began.
	since map[string]time.Duration
	// out is the node that a command has taken out.
	out string
	// host is the node beside a guest gateway.
	host string
}

// worlds returns the world of each phase of a record.
func worlds(c cell, r record) (all []world) {
	w := world{cell: c, serving: r.Serving, witness: r.Witness}
	for i, p := range r.Phases {
		w = w.after(c.script()[i].kind, p)
		all = append(all, w)
	}
	return all
}

func (w world) after(kind string, p phase) world {
	next := w
	next.leader = p.Leader
	next.byEvent, next.byOthers, next.since = map[string]effect{}, map[string]effect{}, map[string]time.Duration{}
	maps.Copy(next.byEvent, w.byEvent)
	maps.Copy(next.byOthers, w.byOthers)
	for _, n := range p.Nodes {
		next.change(kind, n, !p.isRefused(), w)
	}
	for _, n := range w.members() {
		next.since[n] = p.From
		if w.effectOn(n) != harmless {
			next.since[n] = w.since[n]
		}
		if next.host == "" && next.effectOn(n).has(off) {
			next.host = n
		}
	}
	return next
}

func (w *world) change(kind, node string, accepted bool, before world) {
	switch kind {
	case begins:
		w.byEvent[node] = w.cell.event().effect
	case boots:
		w.byEvent[node] = w.cell.event().effect
		delete(w.byOthers, node)
	case ends:
		delete(w.byEvent, node)
		if before.effectOn(node).has(wiped) && !before.hasQuorum() {
			w.byEvent[node] = cutOff
		}
	case powersOff, death:
		w.byOthers[node] = off
	case serverDeath:
		w.byOthers[node] = serverDead
	case out:
		if accepted {
			w.out = node
		}
	}
}

func (w world) members() []string {
	if w.witness == "" {
		return w.serving
	}
	return append(slices.Clone(w.serving), w.witness)
}

func (w world) effectOn(node string) effect { return w.byEvent[node] | w.byOthers[node] }

// hasEvent reports that the event is there, and has an effect.
func (w world) hasEvent(e effect) bool {
	return slices.ContainsFunc(w.members(), func(n string) bool { return w.byEvent[n].has(e) })
}

// hasQuorum: of two nodes only the leader votes, and of three all do.
func (w world) hasQuorum() bool {
	if len(w.members()) == 2 {
		return !w.effectOn(w.leader).any(powerless | agentHangs | agentDead)
	}
	return len(slices.DeleteFunc(slices.Clone(w.members()), func(n string) bool { return w.effectOn(n).has(noPeers) })) >= 2
}

// inQuorum reports whether a node can get a lease from a leader.
func (w world) inQuorum(node string) bool {
	if len(w.members()) == 2 {
		return w.hasQuorum() && (node == w.leader || !(w.effectOn(node) | w.effectOn(w.leader)).has(noPeers))
	}
	return w.hasQuorum() && !w.effectOn(node).has(noPeers)
}

func (w world) hostIsOff() bool { return w.cell.Gateway == guestGateway && w.effectOn(w.host).has(off) }

func (w world) gatewayReplies() bool {
	return w.cell.Gateway != noGateway && !w.hostIsOff() && !w.hasEvent(noGatewayReplies)
}

// mayServe reports that a node could serve the clients, and that its service's keys allow it.
func (w world) mayServe(node string) bool {
	switch {
	case node == w.out, w.effectOn(node).has(noClients):
		return false
	case w.cell.Clients == routed && !w.gatewayReplies():
		return false
	}
	s := w.cell.service()
	needsQuorum := s.fenced || s.fencedOfThree && w.cell.Nodes != twoNodes
	// A quorum of the others declares a node dead that it does not reach.
	isOutvoted := w.cell.Nodes != twoNodes && w.hasQuorum()
	return w.inQuorum(node) || !needsQuorum && !isOutvoted
}

// someoneMayServe asks that of all nodes but one, or with "" of all.
func (w world) someoneMayServe(except string) bool {
	return slices.ContainsFunc(w.serving, func(n string) bool { return n != except && w.mayServe(n) })
}

// isDisturbed reports that any node has an effect that may move clients.
func (w world) isDisturbed() bool {
	return slices.ContainsFunc(w.members(), func(n string) bool { return w.effectOn(n)&^noGatewayReplies != harmless })
}

// answers reports whether a command on a node returns.
func (w world) answers(node string) bool { return !w.effectOn(node).any(powerless | agentHangs) }
