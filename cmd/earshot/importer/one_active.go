package importer

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"earshot/raftstore/cluster"
)

// This file gives a single writer its key, active: one.

const (
	inRoleHook = "TODO: not imported. Write a hook on_role (docs/active-one.md) that "
	// startedByRole is for what ran on the machine with the address.
	startedByRole = inRoleHook + "starts this when EARSHOT_ROLE is active and stops it for standby, unless it can run on all nodes"
)

// disk matches the names of what has a block device or a mount. Earshot fences an address, and no disk.
var disk = regexp.MustCompile(`(?i)drbd|iscsi|(^|[^a-z])(nfs(d|server)?|smbd?|samba|u?mount|lvm|vgchange|zpool)([^a-z]|$)`)

// roleHookFor says what takes the place of one of keepalived's notify scripts.
func roleHookFor(key string) string {
	switch key {
	case "notify":
		return inRoleHook + "runs this with MASTER as third argument when EARSHOT_ROLE is active, and with BACKUP for standby. It may run twice for one role"
	case "notify_master":
		return inRoleHook + "runs this when EARSHOT_ROLE is active. It may run twice in a row"
	}
	return inRoleHook + "runs this when EARSHOT_ROLE is standby, which stands for backup, fault and stop. It may run twice in a row"
}

// suspectWriter marks a service that one machine at a time has to serve.
func (s *service) suspectWriter(sign string) {
	if s.writer == "" {
		s.writer = sign
	}
}

// activateOne gives each single writer one active node, or comments it out where that is no cure.
func (d *draft) activateOne(neighbors map[netip.Addr][]*service) {
	moved, writers := map[remark]bool{}, map[string]bool{}
	for _, s := range d.services {
		writers[s.group] = writers[s.group] || s.writer != "" && s.group != "" && !s.direct
	}
	for _, s := range d.services {
		if writers[s.group] && !s.direct {
			s.suspectWriter("it moved together with a single writer")
		}
	}
	for _, s := range d.services {
		if s.writer == "" {
			continue
		}
		switch obstacle := s.againstOneActive(len(neighbors[s.address])); {
		case obstacle != "":
			s.doubt = strings.TrimSpace(s.doubt + " Not shared, because it may have a single writer: " + s.writer + ". It has no active: one, because " +
				obstacle + ". Uncomment it only if all nodes may write at once:")
		default:
			s.activateOne()
			for _, r := range s.scripts {
				s.notes.add(r)
				moved[remark{file: r.file, span: r.span, what: r.what}] = true
			}
		}
	}
	for _, s := range d.services { // a sync group's script may serve both kinds
		if s.writer == "" {
			for _, r := range s.scripts {
				delete(moved, remark{file: r.file, span: r.span, what: r.what})
			}
		}
	}
	// The readers have written what these scripts mean for equal peers.
	d.notes.list = slices.DeleteFunc(d.notes.list, func(r remark) bool { return moved[remark{file: r.file, span: r.span, what: r.what}] })
}

// againstOneActive says why one active node would not do what the old cluster did, or is "".
func (s *service) againstOneActive(atAddress int) string {
	switch {
	case s.disk || slices.ContainsFunc(s.portNames(), isDiskPort):
		return "it seems to go with a disk, which Earshot cannot fence"
	case s.draft.routing[s.address] != nil:
		return "it seems to be a gateway"
	case atAddress > 1 && !s.address.IsUnspecified():
		return "that needs an address without other services"
	}
	return ""
}

func (s *service) activateOne() {
	s.keys = slices.DeleteFunc(s.keys, func(k [2]string) bool { return cluster.KeyOf(k[0]).OfPeers })
	s.set(s.from, "active", cluster.ActiveOne)
	s.note(s.from, "", "one node serves at a time, because "+s.writer+". Remove active only if all nodes may write at once")
	for _, p := range s.ports { // a standby cannot connect to an address that nobody has
		if i := slices.Index(s.checks, "{"+tcpTest(s.address.String(), fmt.Sprint(p.First))+"}"); i >= 0 {
			s.checks[i] = fmt.Sprintf("{socket: tcp/%d}", p.First)
		}
	}
	for i, check := range s.checks {
		if strings.HasPrefix(check, "{http") {
			s.checks[i] = replaceAddress(check, s.address.String(), loopback(s.address.String()))
		}
	}
}
