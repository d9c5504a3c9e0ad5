package queue

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
)

// A SYN is plain unless a server could accept it before the handshake ends (rule K3).
func TestPlainSYNK3(t *testing.T) {
	segment := func(data string, options ...byte) []byte {
		h := make([]byte, 20)
		h[12] = byte(20+len(options)) << 2
		return slices.Concat(h, options, []byte(data))
	}
	for name, c := range map[string]struct {
		segment []byte
		plain   bool
	}{
		"no options":           {segment: segment(""), plain: true},
		"usual options":        {segment: segment("", 2, 4, 5, 180, 1, 3, 3, 7, 4, 2, 0, 0), plain: true},
		"asks for a cookie":    {segment: segment("", 34, 2, 1, 1), plain: true},
		"data":                 {segment: segment("GET"), plain: false},
		"a cookie":             {segment: segment("", 1, 1, 34, 6, 1, 2, 3, 4), plain: false},
		"an early cookie":      {segment: segment("", 254, 8, 0xf9, 0x89, 1, 2, 3, 4), plain: false},
		"an option of no size": {segment: segment("", 2, 0, 0, 0), plain: false},
		"an option too long":   {segment: segment("", 1, 1, 8, 10), plain: false},
		"half an option":       {segment: segment("", 1, 1, 1, 8), plain: false},
		"cut off":              {segment: segment("")[:14], plain: false},
	} {
		assert.Equal(t, c.plain, plainSYN(c.segment), "%s: plain", name)
	}
}
