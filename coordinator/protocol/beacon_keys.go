package protocol

// BeaconKeys returns the keys of beacons. A node signs with the first and accepts all. There are two
// during a key rotation.
type BeaconKeys func() [][]byte

// Or returns the keys, or a fixed one if there is no function.
func (k BeaconKeys) Or(fixed []byte) [][]byte {
	if k == nil {
		return [][]byte{fixed}
	}
	return k()
}
