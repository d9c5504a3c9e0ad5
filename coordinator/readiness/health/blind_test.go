package health

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestABlindPortIsNamedUnlessAnotherCheckTestsIt(t *testing.T) {
	for _, tt := range []struct {
		other Spec
		want  string
	}{
		{Spec{Kind: kindSocket, Target: "tcp/80"}, "tcp/53"},
		{Spec{Kind: kindHTTP, Target: "http://127.0.0.1/"}, "tcp/53"},
		{Spec{Kind: kindTCP, Target: "127.0.0.1:53"}, "tcp/53"},
		{Spec{Kind: kindHTTP, Target: "http://127.0.0.1:53/"}, ""},
		{Spec{Kind: kindHTTP, Target: "http://127.0.0.1:8080/health"}, ""},
		{Spec{Kind: kindExec, Target: "true"}, ""},
	} {
		m := NewMonitor(nil, quiet())
		m.Locate(map[string]Service{"dns": {Has: func(_ string, n uint16) bool { return n == 53 || n == 80 }}})
		require.NoError(t, m.Set(map[string][]Spec{"dns": {{Kind: kindSocket, Target: "tcp/53"}, tt.other}}))
		s := m.services["dns"]
		s.verdict.State = Passing
		for attempt, want := range []string{"", "", tt.want, tt.want, ""} {
			m.noteSight(s, 0, attempt < 4)
			got := m.Measure()["dns"].BlindPort
			assert.Equal(t, want, got, "beside %s, attempt %d", tt.other.Label(), attempt)
		}
	}
}
