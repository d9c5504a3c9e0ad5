package server

import (
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/raftstore/cluster"
)

func TestASampleHasEachKindOfAddress(t *testing.T) {
	at := func(last byte, iface string) cluster.Service {
		return cluster.Service{Address: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 0, 0, last}), 24), Interface: iface}
	}
	all := []cluster.Service{at(200, "eth2"), at(200, "eth2")}
	for i := range byte(100) {
		chosen, left := sample(all)
		if i < mostTested {
			assert.Empty(t, chosen, "all can be tested")
		} else {
			assert.Len(t, chosen, mostTested)
			assert.Equal(t, int(i)+1-mostTested, left)
			assert.Contains(t, chosen, at(200, "").Address.Addr())
		}
		all = append(all, at(i, "eth1"))
	}
}
