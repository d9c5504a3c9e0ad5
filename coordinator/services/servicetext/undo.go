package servicetext

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"earshot/raftstore/cluster"
)

// Changed lists the keys that differ in two definitions.
func Changed(was, is cluster.Definition) (keys []string) {
	before, after := Values(was), Values(is)
	for _, f := range was.Fields() {
		if before[f.Key] != after[f.Key] {
			keys = append(keys, f.Key)
		}
	}
	return keys
}

// Undo returns the words of the command that reverts a change. was is nil for a new service, and is for
// a removed one. No command brings back a health check that only the nodes' files have: then it returns nil.
func Undo(was, is *cluster.Definition) []string {
	switch {
	case was == nil && is == nil:
		return nil
	case was == nil:
		return []string{"earshot", "service", "remove", is.Name}
	case was.LocalCheck && (is == nil || !is.LocalCheck):
		return nil
	case is == nil:
		return add(*was)
	}
	words, values := []string{"earshot", "service", "set", was.Name}, Values(*was)
	changed := Changed(*was, *is)
	isGone := func(port string) bool { return !slices.Contains(is.Ports, port) }
	addsPorts := len(is.Ports) > 0 && slices.Contains(changed, "ports") && (len(was.Ports) == 0 || slices.ContainsFunc(was.Ports, isGone))
	for _, k := range cluster.Keys() {
		// A change of active gives these keys their defaults.
		followsActive := (k.OfPeers || k.OfPorts || k.OfRole) && k.Name != "nodes" && k.Name != "mac"
		wasSet := !IsDefault(k, *was) || k.Name == "grace" && was.Grace > 0 || k.OfRole && was.OneActive()
		reset := was.Active != is.Active && followsActive && wasSet
		if k.Applies(*was) && (reset || slices.Contains(changed, k.Name) || addsPorts && slices.Contains(byServers(*was), k.Name)) {
			words = append(words, k.Name+"="+values[k.Name])
		}
	}
	return words
}

// byServers are the keys that a command asks for or chooses by the servers at new ports.
func byServers(d cluster.Definition) []string {
	if d.OneActive() {
		return []string{"role_by", "quorum_loss"}
	}
	return []string{"active", "mac_mode"}
}

// add names all that `service add` would otherwise choose by the machine, the ports or the release.
func add(d cluster.Definition) []string {
	values := Values(d)
	words := slices.Concat([]string{"earshot", "service", "add", d.Address.String()}, d.Ports,
		[]string{"--name", d.Name, "--interface", d.Interface, "--check", values["check"]})
	// Zero is not the default of drain or grace, move_when follows from the ports, and a database needs active: these are
	// always named.
	said := cluster.Definition{Address: d.Address, Ports: d.Ports, Checks: d.Checks, Drain: -1, Grace: d.Grace + time.Second, MoveWhen: "?", Active: "?"}
	if cluster.KeyOf("udp_repeat").FollowsPorts(d) {
		said.UDPRepeat, said.UDPTimeout = !d.UDPRepeat, -1
	}
	if d.OneActive() {
		said.RoleBy = "?"
	} else if len(d.Ports) > 0 {
		said.OtherPorts = "?" // a database at another port would close them
	}
	for _, key := range Changed(said, d) {
		if cluster.KeyOf(key).Applies(d) {
			words = append(words, key+"="+values[key])
		}
	}
	return words
}

// UndoSeed returns the words of the command that gives a service its former seed.
func UndoSeed(service string, seed uint32) []string {
	return []string{"earshot", "service", "set", service, fmt.Sprint("seed=", seed)}
}

// Reversal has the commands that revert a plan. In the order of the fields, no two services ever have one port.
type Reversal struct {
	Removals, Sets [][]string
	// Swapped are services that may have swapped ports, and so can only go back together.
	Swapped []cluster.Definition
	Adds    [][]string
	// Lost names services whose health check no command can bring back.
	Lost []string
}

// UndoAll returns the reversal of a plan's effects.
func UndoAll(effects []cluster.ServiceChange) (r Reversal) {
	resized := map[netip.Addr]int{}
	for _, c := range effects {
		if c.Was != nil && c.Definition != nil && !slices.Equal(c.Was.Ports, c.Definition.Ports) {
			resized[c.Was.Address.Addr()]++
		}
	}
	type sharedKey struct {
		address netip.Addr
		setting string
	}
	said := map[sharedKey]bool{}
	for _, c := range effects {
		switch words := Undo(c.Was, c.Definition); {
		case words == nil:
			r.Lost = append(r.Lost, c.Service)
		case c.Was == nil:
			r.Removals = append(r.Removals, words)
		case c.Definition == nil:
			r.Adds = append(r.Adds, words)
		case resized[c.Was.Address.Addr()] > 1:
			r.Swapped = append(r.Swapped, *c.Was)
		default:
			settings := slices.DeleteFunc(words[4:], func(setting string) bool { // one service sets a shared key for all
				key, _, _ := strings.Cut(setting, "=")
				again := said[sharedKey{c.Was.Address.Addr(), setting}]
				said[sharedKey{c.Was.Address.Addr(), setting}] = cluster.KeyOf(key).Shared != ""
				return again
			})
			if c.Reseed != 0 {
				settings = append(settings, fmt.Sprint("seed=", c.Seed))
			}
			if len(settings) > 0 {
				r.Sets = append(r.Sets, append(words[:4:4], settings...))
			}
		}
	}
	return r
}
