package importer

import (
	"fmt"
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
	maybeDisk     = "TODO: if a disk moves with this address, remove the service and keep the old cluster for it: Earshot cannot fence a disk"
	ownAddress    = "active: one needs an address without other services"
	// byOperator is the sign of a single writer that needs no guess.
	byOperator = "the command says so"
)

// diskCommand matches the programs that attach a disk. Earshot fences an address, and no disk.
var diskCommand = regexp.MustCompile(`[\s/"';&](drbdadm|drbdsetup|iscsiadm|u?mount|vgchange|zpool)\s`)

// diskWord matches the names of scripts that may run one of those.
var diskWord = regexp.MustCompile(`(?i)(^|[^a-z])(u?mount|lvm|vgchange|zpool)([^a-z]|$)`)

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

// suspectWriter marks a service that must be served by one machine at a time.
func (s *service) suspectWriter(sign string) {
	if s.writer == "" {
		s.writer = sign
	}
}

// activateOne gives each single writer one active node, or comments it out where that is no cure.
func (d *draft) activateOne() {
	moved, writers := map[remark]bool{}, map[string]bool{}
	for _, s := range d.services {
		writers[s.group] = writers[s.group] || s.writer != "" && s.group != "" && !s.direct
	}
	for _, s := range d.services {
		if writers[s.group] && !s.direct {
			s.suspectWriter("it moved together with a single writer")
		}
	}
	d.joinWriters()
	neighbors := d.byAddress()
	for _, s := range d.services {
		if s.writer == "" {
			s.noteDisk()
			continue
		}
		crowded := len(neighbors[s.address]) > 1 && !s.address.IsUnspecified()
		switch obstacle := s.againstOneActive(crowded); {
		case obstacle != "":
			s.doubt = strings.TrimSpace(s.doubt + " Not shared, because it may have a single writer: " + s.writer + ". It has no active: one, because " +
				obstacle + ". TODO: uncomment it only if all nodes may write at once:")
		case crowded:
			s.note(s.from, "", "TODO: it may have a single writer: "+s.writer+". If so, give it another address and one active node: "+ownAddress)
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

// joinWriters makes one service of an address with a single writer, if one machine at a time served all its ports.
func (d *draft) joinWriters() {
	joined := map[*service]bool{}
	for address, all := range d.byAddress() {
		i := slices.IndexFunc(all, func(s *service) bool { return s.writer != "" })
		if i < 0 || address.IsUnspecified() || slices.ContainsFunc(all, all[i].ranApartFrom) {
			continue
		}
		for _, s := range all {
			if s != all[i] {
				joined[s] = all[i].join(s, "one machine at a time served all these ports, so they are one service")
			}
		}
	}
	d.services = slices.DeleteFunc(d.services, func(s *service) bool { return joined[s] })
}

func (s *service) ranApartFrom(o *service) bool {
	sameServers := slices.EqualFunc(s.servers, o.servers, func(a, b weighted) bool { return a.host == b.host && a.weight == b.weight })
	balanced := o.direct && (o.writer == "" || slices.ContainsFunc(o.checks, asksForPrimary))
	return !sameServers || balanced || o.doubt != "" || len(o.ports) == 0
}

// againstOneActive says why one active node would not do what the old cluster did, or is "". No name or number is such
// a reason. crowded: the address has other services.
func (s *service) againstOneActive(crowded bool) string {
	hadStandby := s.machines() > 1 && !slices.ContainsFunc(s.checks, asksForPrimary)
	switch {
	case slices.ContainsFunc(s.scripts, func(r remark) bool { return diskCommand.MatchString(r.what) }):
		return "it goes with a disk, which Earshot cannot fence"
	case s.isGateway():
		return "it seems to be a gateway"
	case crowded && hadStandby: // as equal peers, the standby would get writes
		return ownAddress
	}
	return ""
}

func (s *service) activateOne() {
	s.keys = slices.DeleteFunc(s.keys, func(k [2]string) bool { return cluster.KeyOf(k[0]).OfPeers })
	s.set(s.from, "active", cluster.ActiveOne)
	if s.writer != byOperator {
		s.note(s.from, "", "TODO: one node serves at a time, because "+s.writer+". If all nodes may serve at once, remove active, and role_by or follows")
	}
	s.noteDisk()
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

func (s *service) noteDisk() {
	if s.disk || slices.ContainsFunc(s.portNames(), isDiskPort) {
		s.note(s.from, "", maybeDisk)
	}
}
