package sim

import "earshot/nft/spec"

// SendShortRelayTest sends nothing. The model's frames have no size, so a short one is lost with the full one.
func (p *wirePort) SendShortRelayTest(spec.Address, []byte) error { return nil }
