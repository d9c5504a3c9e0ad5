package spec

import (
	"net"
	"net/netip"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestDefaultMAC(t *testing.T) {
	for addr, want := range map[string]string{
		"192.168.56.20": "01:00:5e:28:38:14",
		"10.0.0.5":      "01:00:5e:40:00:05",
		"10.128.0.5":    "01:00:5e:40:00:05",
		"10.0.1.5":      "01:00:5e:00:01:05",
		"203.0.113.7":   "01:00:5e:00:71:07",
		"fd00::1:2:20":  "33:33:80:02:00:20",
		"fd00::20":      "33:33:80:00:00:20",
		"fd00::ff01:2":  "33:33:bf:01:00:02",
		"fd00::7f01:2":  "33:33:bf:01:00:02",
	} {
		if got := DefaultMAC(netip.MustParseAddr(addr)); got.String() != want {
			t.Errorf("%s: %s, want %s", addr, got, want)
		}
	}
}

func TestGroups(t *testing.T) {
	for mac, want := range map[string]string{
		"01:00:5e:28:38:14": "239.40.56.20",
		"01:00:5e:80:00:01": "invalid IP",
		"33:33:80:00:00:20": "ff15::8000:20",
		"03:bf:c0:a8:38:14": "invalid IP",
		"02:04:c0:a8:38:14": "invalid IP",
	} {
		hw, err := net.ParseMAC(mac)
		require.NoError(t, err)
		assert.Equal(t, want, GroupOf(hw).String(), mac)
	}
}
