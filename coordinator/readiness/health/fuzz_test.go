package health

import (
	"net/netip"
	"strings"
	"testing"
)

func FuzzSpec(f *testing.F) {
	for kind, target := range map[string]string{
		"tcp": "this-node:80", "http": "http://u:p@this-node/x", "https": "https://thi\u017f-node", "dns": "this-node", "banner": "smtp", "socket": "udp/53",
	} {
		f.Add(kind, target, "", "", "", "")
		f.Add(kind, target, "this-node:25", "^ok$", "200-299", "example.org")
	}
	f.Fuzz(func(t *testing.T, kind, target, address, expect, status, name string) {
		s := Spec{Kind: Kind(kind), Target: target, Address: address, Expect: expect, Status: status, Name: name}
		here := s.On(netip.MustParseAddr("2001:db8::1"))
		if _ = here.WhyLocal(); len(here.Problems()) == 0 && here.Label() == "" {
			t.Errorf("%+v has no label", here)
		}
		if !strings.EqualFold(s.Server(), ThisNode) && (here.Target != target || here.Address != address) {
			t.Errorf("%+v becomes %+v", s, here)
		}
	})
}
