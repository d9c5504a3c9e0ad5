package cluster

import (
	"errors"
	"maps"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestEligibleNodes(t *testing.T) {
	s := three(t)
	for _, tt := range []struct {
		name     string
		notReady map[string]SetReadiness
		want     []string
		none     bool
	}{
		{name: "all serve", want: []string{"a", "b", "c"}},
		{name: "a is not ready", notReady: map[string]SetReadiness{"a": {FallbackReady: map[string]bool{"web": true}}}, want: []string{"b", "c"}},
		{name: "none is ready", notReady: map[string]SetReadiness{
			"a": {FallbackReady: map[string]bool{"web": false}}, "b": {FallbackReady: map[string]bool{"web": false}}, "c": {},
		}, want: []string{"a", "b"}, none: true},
		{name: "one passes the fallback check", notReady: map[string]SetReadiness{
			"a": {FallbackReady: map[string]bool{"web": false}}, "b": {FallbackReady: map[string]bool{"web": true}}, "c": {},
		}, want: []string{"b"}},
		{name: "none can answer", notReady: map[string]SetReadiness{"a": {}, "b": {}, "c": {}}, none: true},
	} {
		t.Run(tt.name, func(t *testing.T) {
			st := s
			for _, node := range slices.Sorted(maps.Keys(tt.notReady)) {
				f := tt.notReady[node]
				f.Node, f.NotReady = node, map[string]string{"web": "no"}
				st = mustApply(t, st, Command{SetReadiness: &f})
			}
			assert.Equal(t, tt.want, slices.Sorted(maps.Keys(st.Eligible("web"))))
			assert.Equal(t, tt.none, st.noneServes("web"), "no node serves")
			for _, node := range []string{"a", "b", "c"} {
				_, err := st.Apply(99, 1, Command{Pin: &Pin{Service: "web", Buckets: "0", Node: node}})
				if refused := errors.Is(err, ErrNotServing); refused == slices.Contains(tt.want, node) {
					t.Errorf("a bucket for %s: %v", node, err)
				}
			}
		})
	}
}
