package nfttest

import (
	"earshot/hashmode"
	"earshot/nft/spec"
)

// NodeMAC is the MAC of the i-th node of Unicast, from 1.
func NodeMAC(i byte) spec.NodeMAC { return spec.NodeMAC{2, 0xea, 0, 0, 0, i} }

// Unicast is Web with mac_mode: unicast on the first of three nodes, which is the entry. Each node has four
// buckets alone. Buckets 12 to 15 are this node's, but concern others, too.
func Unicast(v6 bool) spec.Service {
	s := Web(v6, hashmode.UnionOf(hashmode.Range(0, 3), hashmode.Range(12, 15)), hashmode.Set{}, hashmode.Set{})
	s.Relay = spec.Relay{
		Self: NodeMAC(1), Peers: []spec.NodeMAC{NodeMAC(2), NodeMAC(3)}, Unicast: true, Entry: true,
		Sole: map[spec.NodeMAC]hashmode.Set{NodeMAC(1): hashmode.Range(0, 3), NodeMAC(2): hashmode.Range(4, 7), NodeMAC(3): hashmode.Range(8, 11)},
	}
	return s
}
