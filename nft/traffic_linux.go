package nft

import "earshot/nft/spec"

// Traffic returns what this node has served, by service. See [rules.Tables.Traffic].
func (p *Plane) Traffic() (map[string]spec.Traffic, error) { return p.tables.Traffic() }
