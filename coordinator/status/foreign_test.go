package status

import (
	"strings"
	"testing"

	"earshot/coordinator/api"
)

func TestXDPAdvice(t *testing.T) {
	for _, c := range []struct {
		node api.NodeStatus
		want string
	}{
		{api.NodeStatus{}, ""},
		{api.NodeStatus{Foreign: 1_000_000, XDP: true}, ""},
		{api.NodeStatus{Foreign: 1000}, "would save less than 1 % of a CPU"},
		{api.NodeStatus{Foreign: 400_000}, "would save about 11 % of a CPU"},
	} {
		if got := XDPAdvice(c.node); !strings.HasSuffix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%+v: %q, want %q", c.node, got, c.want)
		}
	}
}
