package coordtest

import "earshot/nft/spec"

// Traffic implements coordinator.Kernel. The model has no clients.
func (k *ModelKernel) Traffic() (map[string]spec.Traffic, error) { return nil, nil }
