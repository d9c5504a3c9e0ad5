package survivor

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/raftstore/incarnation"
)

func FuzzBeacon(f *testing.F) {
	key := []byte("key")
	f.Add(beacon{process: 1, number: 2, fit: true}.encode(key, "n1"))
	f.Fuzz(func(t *testing.T, data []byte) {
		if n := beaconSize; len(data) >= n {
			data = append(data[:n:n], sign(data[:n], key, "n1")...)
		}
		b, err := decode(data, key, "n1")
		if err == nil {
			again, _ := decode(b.encode(key, "n1"), key, "n1")
			assert.Equal(t, b, again)
		}
		m := peerMonitor{lease: time.Second, process: incarnation.New(1), number: 9}
		m.hear(time.Now(), b, true, time.Time{})
	})
}
