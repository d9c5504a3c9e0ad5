package frames

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTestFrame(t *testing.T) {
	for _, f := range []testFrame{{kind: toCluster, nonce: 7, node: "n1"}, {kind: toGroup, nonce: 1 << 63, node: ""}, {kind: toBroadcast, nonce: 0, node: strings.Repeat("n", 100)}} {
		body := f.body()
		if got, err := parseBody(append(body, 0, 0, 0)); got != f || err != nil {
			t.Errorf("%+v came back as %+v, %v", f, got, err)
		}
		for n := range body {
			if got, err := parseBody(body[:n]); err == nil {
				t.Errorf("%d of %d bytes are %+v", n, len(body), got)
			}
		}
	}
	bad := testFrame{kind: toCluster, nonce: 7, node: "n1"}.body()
	bad[4+len(magic)+8] = 9
	_, err := parseBody(bad)
	assert.Error(t, err, "unknown kind taken")
}
