package cluster

import (
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// No command changes the state that it is applied to, or makes one that a snapshot cannot hold.
func FuzzCommands(f *testing.F) {
	const web = `{"name":"web","address":"192.0.2.20/24","hash":"sourceip","buckets":8,"mac":"01:00:5e:00:00:01","grace":5,"ports":["tcp/80"]}`
	const begin = `{"join":{"name":"a","server_id":"1"}}
{"join":{"name":"b","server_id":"2"}}
{"join":{"name":"c","server_id":"3"}}
{"redefine":{"changes":[{"service":"web","seed":1,"definition":` + web + `}]}}
{"assign":{"epoch":4,"moves":[{"service":"web","buckets":"0-7","to":"a"}]}}
`
	for _, more := range []string{
		`{"death":{"node":"a","term":1,"epoch":5,"moves":[{"service":"web","buckets":"0-7","to":"b"}]}}` + "\n" + `{"pair":{"epoch":6,"nodes":["b","c"]}}`,
		`{"pin":{"service":"web","buckets":"1,3","node":"b"}}` + "\n" + `{"wish":{"node":"a","out":true}}`,
		`{"fitness":{"node":"b","unfit":{"web":"x"}}}` + "\n" + `{"keep_flows":{"node":"c"}}`,
		`{"redefine":{"changes":[{"service":"web","was":` + web + `,"definition":` + strings.Replace(web, ":8,", ":3,", 1) + `}]}}`,
	} {
		_, refused := applyLines(f, begin+more)
		require.NoError(f, refused)
		f.Add(more)
	}
	f.Fuzz(func(t *testing.T, log string) {
		st, _ := applyLines(t, begin+log)
		data, _ := st.Encode()
		if again, err := DecodeState(data); err != nil || again.Sum() != st.Sum() {
			t.Errorf("the snapshot has another state: %v\n%s", err, data)
		}
	})
}

func applyLines(t testing.TB, log string) (st *State, refused error) {
	st = NewState()
	for line := range strings.Lines(log) {
		c, unread := DecodeCommand([]byte(line))
		before := st.Sum()
		next, err := st.Apply(st.Index+1, 1, c)
		c.Format()
		require.Equal(t, before, st.Sum(), "%s has changed the state before it", line)
		st, refused = next, errors.Join(refused, unread, err)
	}
	return st, refused
}
