package health

import (
	"net/netip"
	"reflect"
	"testing"
)

func TestThisNodePlaceholderIsReplacedOnlyAsHost(t *testing.T) {
	node := netip.MustParseAddr("2001:db8::1")
	for _, pair := range [][2]Spec{
		{{Kind: kindHTTP, Target: "http://This-Node:81/this-node"}, {Kind: kindHTTP, Target: "http://[2001:db8::1]:81/this-node"}},
		{{Kind: kindHTTP, Target: "http://this-node:x@this-node/"}, {Kind: kindHTTP, Target: "http://this-node:x@[2001:db8::1]/"}},
		{{Kind: kindHTTP, Target: "http://this-node.example/"}, {Kind: kindHTTP, Target: "http://this-node.example/"}},
		{{Kind: kindBanner, Target: "smtp", Address: "this-node"}, {Kind: kindBanner, Target: "smtp", Address: "[2001:db8::1]"}},
		{{Kind: kindTCP, Target: "thiſ-node:8080"}, {Kind: kindTCP, Target: "thiſ-node:8080"}},
		{{Kind: kindDNS, Target: "this-node", Name: "a"}, {Kind: kindDNS, Target: "[2001:db8::1]", Name: "a"}},
	} {
		if got := pair[0].On(node); !reflect.DeepEqual(got, pair[1]) || len(got.Problems()) > 0 {
			t.Errorf("%+v became %+v: %v", pair[0], got, got.Problems())
		}
	}
}
