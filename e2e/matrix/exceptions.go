package main

import (
	"slices"
	"strings"
)

// An exception stands for a kind of cell. It cites the rule whose comment has the limit.
type exception struct {
	rule, limit string
	// isPolicy: no node can tell this cell from one that needs the opposite, and docs/limits.md has chosen. A release that has
	// chosen otherwise is no better.
	isPolicy bool
	symptoms []symptom
	covers   func(cell, world) bool
}

var exceptions = []exception{
	{
		rule: "C1", limit: "a check that gets no answer on any node is an outage", isPolicy: true,
		symptoms: []symptom{falseAlarm},
		covers: func(c cell, w world) bool {
			return c.event().effect == checkFails && c.Event != "refused-check" && w.allChecksFail()
		},
	},
	{
		rule: "N5", limit: "a route that the agent finds at its start needs clients that fail", isPolicy: true,
		symptoms: []symptom{unserved, unsafeCommand, understatedOutage, noPage},
		covers: func(c cell, w world) bool {
			clientsShowIt := c.Rate == busy && !c.protocol().isUDP() && c.Role != standby
			isKnownToPeers := c.Event != "wrong-card" && c.Rate == busy
			return c.event().ofRoute && c.Course == atBoot && w.hasEvent(noClients) && !clientsShowIt && !isKnownToPeers
		},
	},
	{
		rule: "N6", limit: "a silent gateway is only a warning",
		symptoms: []symptom{understatedOutage, noPage},
		covers:   func(c cell, w world) bool { return c.Clients == routed && !w.gatewayReplies() },
	},
	{
		rule: "O9", limit: "without a grace, a hiccup moves the role",
		symptoms: []symptom{brokenConnection, needlessMove},
		covers: func(c cell, _ world) bool {
			return c.service().grace == 0 && c.Target == allNodes && c.event().effect.has(noPeers)
		},
	},
	{
		rule: "N9", limit: "both sides of a split brain draw clients",
		symptoms: []symptom{unserved},
		covers:   func(c cell, w world) bool { return maySplit(c) && !hasClusterMAC(c) && w.hasEvent(noPeers) },
	},
	{
		rule: "U12", limit: "a limit that loses only some frames changes no mode",
		symptoms: []symptom{unserved, understatedOutage, noPage},
		covers:   func(c cell, _ world) bool { return strings.HasPrefix(c.Event, "multicast-limit") && c.Rate == busy },
	},
	{
		rule: "S18", limit: "only one side of a partition goes on",
		symptoms: []symptom{brokenConnection, needlessMove},
		covers:   func(c cell, _ world) bool { return maySplit(c) },
	},
	{
		rule: "H4", limit: "a standby cannot be tested, so an active node has no better peer",
		symptoms: []symptom{unserved},
		covers:   func(c cell, w world) bool { return isFiltered(c, w) && c.service().oneActive },
	},
	{
		rule: "H7", limit: "a standby's port is not probed",
		symptoms: []symptom{unsafeCommand},
		covers:   func(c cell, w world) bool { return isFiltered(c, w) && c.Role == standby },
	},
	{
		rule: "H4", limit: "a filter shows only by clients that stay away",
		symptoms: []symptom{unserved},
		covers:   func(c cell, w world) bool { return isFiltered(c, w) && c.Rate == rare },
	},
	{
		rule: "R7", limit: "a server has its time to start",
		symptoms: []symptom{unserved, unsafeCommand},
		covers: func(c cell, w world) bool {
			startsLater := c.Role == standby || c.Course == atBoot
			return c.service().byHook && startsLater && w.hasEvent(checkFails)
		},
	},
	{
		rule: "F4", limit: "a standby's port may be opened by its hook",
		symptoms: []symptom{unsafeCommand},
		covers: func(c cell, w world) bool {
			return c.Event == "port-closed" && w.hasEvent(noClients) && c.service().byHook
		},
	},
}

// maySplit reports a partition in which a node may serve without a quorum.
func maySplit(c cell) bool {
	isLastNode := !c.service().oneActive
	return c.Event == "isolated" && !c.service().fenced && (c.Nodes == twoNodes || isLastNode)
}

// allChecksFail also holds for nodes that are off.
func (w world) allChecksFail() bool {
	return !slices.ContainsFunc(w.serving, func(n string) bool { return !w.effectOn(n).any(checkFails|noClients) && n != w.out })
}

func isFiltered(c cell, w world) bool { return c.Event == "port-filtered" && w.hasEvent(noClients) }

func excuseFor(s symptom, w world) *exception {
	for i, e := range exceptions {
		if slices.Contains(e.symptoms, s) && e.covers(w.cell, w) {
			return &exceptions[i]
		}
	}
	return nil
}
