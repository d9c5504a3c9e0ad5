package setup

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/nft/spec"
)

// People who type an address and a port together mean both.
func TestInitAcceptsAnAddressWithAPort(t *testing.T) {
	for typed, want := range map[string]First{
		"192.168.56.20:80": {Address: "192.168.56.20", Ports: []string{"80", "443"}},
		"[fd00::20]:80":    {Address: "fd00::20", Ports: []string{"80", "443"}},
		"fd00::20":         {Address: "fd00::20", Ports: []string{"443"}},
		"192.168.56.20/24": {Address: "192.168.56.20/24", Ports: []string{"443"}},
	} {
		assert.Equal(t, want, (First{Address: typed, Ports: []string{"443"}}).withPortApart(), typed)
	}
}

// addressInUseKernel is a kernel on whose network a host has each address.
type addressInUseKernel struct {
	Kernel
	mac net.HardwareAddr
}

func (k addressInUseKernel) WhoHas(string, netip.Addr) (net.HardwareAddr, error) { return k.mac, nil }

// Who types `earshot init` on each machine must not make as many clusters, which all answer the same
// clients.
func TestNoSecondClusterAtAnAddress(t *testing.T) {
	address := netip.MustParseAddr("192.168.56.20")
	for _, tt := range []struct {
		mac     net.HardwareAddr
		refused bool
	}{
		{refused: false},
		{mac: net.HardwareAddr{2, 0, 0, 0, 0, 9}, refused: false}, // the probe refuses other hosts
		{mac: spec.DefaultMAC(address), refused: true},
	} {
		if _, err := (Machine{Kernel: addressInUseKernel{mac: tt.mac}}).checkNoCluster("eth1", address); (err != nil) != tt.refused {
			t.Errorf("MAC %s: %v", tt.mac, err)
		}
	}
}
