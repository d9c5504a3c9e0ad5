package watch

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"earshot/coordinator/coordtest"
	"earshot/nft/spec"
)

// A node of another cluster is named when it was heard twice, and forgotten when it is silent. A node
// of this cluster may greet before the log names it.
func TestStrangersAreNamed(t *testing.T) {
	h := coordtest.NewHistory(t)
	h.Join("a", 1)
	h.Define("web", 4)
	greeting := func(node, address string) spec.Greeting {
		return spec.Greeting{Node: node, ServerID: "id-" + node, Address: netip.MustParseAddr(address), Interface: "eth1", MAC: "02:00:00:00:00:07"}
	}
	said := []spec.Greeting{greeting("a", "192.0.2.20"), greeting("new", "192.0.2.20"), greeting("other", "192.0.2.20"), greeting("other", "192.0.2.21")}
	var s OtherClusters
	now := time.Now()
	if s.note(now, h.State, said); len(s.Warnings(h.State)) > 0 {
		t.Errorf("heard once: %q", s.Warnings(h.State))
	}
	h.Join("new", 1)
	s.note(now.Add(greetEvery), h.State, said)
	got := s.Warnings(h.State)
	if len(got) != 1 || !strings.HasPrefix(got[0].Text, "another cluster serves 192.0.2.20, too: other (MAC 02:00:00:00:00:07 on eth1);") {
		t.Errorf("heard twice: %q", got)
	}
	if s.note(now.Add(greetEvery+forgetAfter), h.State, nil); len(s.Warnings(h.State)) > 0 {
		t.Errorf("silent for long: %q", s.Warnings(h.State))
	}
}
