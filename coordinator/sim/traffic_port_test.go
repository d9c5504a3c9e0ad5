package sim

import "earshot/nft/spec"

// Traffic implements coordinator.Kernel.
func (k kernelPort) Traffic() (map[string]spec.Traffic, error) { return nil, nil }
