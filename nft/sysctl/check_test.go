package sysctl

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestSysctlName(t *testing.T) {
	assert.Equal(t, "net.ipv4.conf.eth1.rp_filter", name("net/ipv4/conf/eth1/rp_filter"))
	assert.Equal(t, "net/ipv4/conf/eth1.7/rp_filter", name("net/ipv4/conf/eth1.7/rp_filter"))
}
