package promise

import (
	"bytes"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestThePromisesOfALargeClusterFitIntoBeacons(t *testing.T) {
	m := message{Request: 7, Serves: true}
	for n := range uint64(256) {
		m.promised = append(m.promised, n)
	}
	var got []uint64
	for _, part := range m.encode() {
		one, ok := decode(part)
		if got = append(got, one.promised...); !ok || len(part) > 255 || one.Request != 7 || !one.Serves {
			t.Fatalf("%d bytes are %+v, %v", len(part), one, ok)
		}
	}
	assert.Equal(t, m.promised, got, "promises")
}

func FuzzMessage(f *testing.F) {
	f.Add(message{header{Request: 1}, []uint64{2, 3}}.encode()[0])
	f.Fuzz(func(t *testing.T, data []byte) {
		if m, ok := decode(data); ok {
			first := m.encode()[0]
			if again, ok := decode(first); !ok || !bytes.Equal(again.encode()[0], first) {
				t.Errorf("%+v comes back as %+v", m, again)
			}
		}
	})
}
