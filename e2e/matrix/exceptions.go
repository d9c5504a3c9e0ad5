package main

import (
	"slices"
	"strings"
)

// An exception stands for a kind of cell. It quotes the words with which the manual states the limit.
type exception struct {
	page, words string
	symptoms    []symptom
	covers      func(cell, world) bool
}

var exceptions = []exception{
	{
		page: "edge-cases.md", words: "While the gateway does not reply, the status cannot tell whether clients are behind it",
		symptoms: []symptom{understatedOutage, noPage},
		covers:   func(c cell, w world) bool { return c.Clients == routed && !w.gatewayReplies() },
	},
	{
		page: "failover.md", words: "With `grace: 0s`, a hiccup counts as a failure",
		symptoms: []symptom{brokenConnection, needlessMove},
		covers: func(c cell, _ world) bool {
			return c.service().grace == 0 && c.Target == allNodes && c.event().effect.has(noPeers)
		},
	},
	{
		page: "failover.md", words: "client reaches the node that has announced its MAC last",
		symptoms: []symptom{unserved},
		covers:   func(c cell, w world) bool { return maySplit(c) && !hasClusterMAC(c) && w.hasEvent(noPeers) },
	},
	{
		page: "network.md", words: "A limit on multicast that loses only some frames changes no mode",
		symptoms: []symptom{unserved, understatedOutage, noPage},
		covers:   func(c cell, _ world) bool { return strings.HasPrefix(c.Event, "multicast-limit") && c.Rate == busy },
	},
	{
		page: "edge-cases.md", words: "Then the voter goes on, and connections across the partition break",
		symptoms: []symptom{brokenConnection, needlessMove},
		covers:   func(c cell, _ world) bool { return maySplit(c) },
	},
	{
		page: "active-one.md", words: "fail, and does not fail over",
		symptoms: []symptom{unserved},
		covers:   func(c cell, w world) bool { return isFiltered(c, w) && c.service().oneActive },
	},
	{
		page: "edge-cases.md", words: "a standby's switch port is not tested for a filter that lacks the virtual IP",
		symptoms: []symptom{unsafeCommand},
		covers:   func(c cell, w world) bool { return isFiltered(c, w) && c.Role == standby },
	},
	{
		page: "failover.md", words: "drops or refuses its clients, at 40 new connections a second",
		symptoms: []symptom{unserved},
		covers:   func(c cell, w world) bool { return isFiltered(c, w) && c.Rate == rare },
	},
	{
		page: "active-one.md", words: "A server has 90 s to start or stop, unless you set `hook_timeout`",
		symptoms: []symptom{unserved, unsafeCommand},
		covers: func(c cell, w world) bool {
			startsLater := c.Role == standby || c.Course == atBoot
			return c.service().byHook && startsLater && w.hasEvent(checkFails)
		},
	},
	{
		page: "edge-cases.md", words: "With `role_by: hook`, Earshot reads only the active node's firewall",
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

func isFiltered(c cell, w world) bool { return c.Event == "port-filtered" && w.hasEvent(noClients) }

func excuseFor(s symptom, w world) *exception {
	for i, e := range exceptions {
		if slices.Contains(e.symptoms, s) && e.covers(w.cell, w) {
			return &exceptions[i]
		}
	}
	return nil
}
