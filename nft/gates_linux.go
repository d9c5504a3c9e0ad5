package nft

import (
	"maps"

	"earshot/nft/spec"
)

// UseXDP has XDP programs drop foreign frames. Call it before the first Apply. See package gate.
func (p *Plane) UseXDP() { p.gates.Want() }

// XDP reports whether XDP programs drop foreign frames, and why a program is missing on an interface that should have
// one.
func (p *Plane) XDP() (works bool, problem error) { return p.gates.State() }

// followGates updates the XDP programs while the rules are written anew. noted are the programs from before. They may
// drop buckets that the new rules open, so they are replaced first.
func (p *Plane) followGates(rs spec.Ruleset, noted []uint32, write func() error) error {
	fit := func() { p.gates.Fit(rs.Services, noted, p.tables.NotePrograms) }
	if len(noted) > 0 {
		fit()
	}
	return p.gates.Follow(rs.Services, func() error {
		err := write()
		if err == nil && len(noted) == 0 {
			fit() // there was no table to note them in
		}
		return err
	})
}

// Packets returns how many packets the rules and the gates have dropped or queued. See
// [rules.Tables.Packets].
func (p *Plane) Packets() (map[spec.Packets]uint64, error) {
	all, err := p.tables.Packets()
	if err != nil {
		return nil, err
	}
	all = maps.Clone(all) // the map belongs to package rules
	for service, n := range p.gates.Dropped() {
		all[spec.Packets{Service: service, Reason: spec.Foreign}] += n
	}
	return all, nil
}
