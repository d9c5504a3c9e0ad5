package queue

import (
	"slices"
	"testing"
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
		"no options":           {segment(""), true},
		"usual options":        {segment("", 2, 4, 5, 180, 1, 3, 3, 7, 4, 2, 0, 0), true},
		"asks for a cookie":    {segment("", 34, 2, 1, 1), true},
		"data":                 {segment("GET"), false},
		"a cookie":             {segment("", 1, 1, 34, 6, 1, 2, 3, 4), false},
		"an early cookie":      {segment("", 254, 8, 0xf9, 0x89, 1, 2, 3, 4), false},
		"an option of no size": {segment("", 2, 0, 0, 0), false},
		"an option too long":   {segment("", 1, 1, 8, 10), false},
		"half an option":       {segment("", 1, 1, 1, 8), false},
		"cut off":              {segment("")[:14], false},
	} {
		if got := plainSYN(c.segment); got != c.plain {
			t.Errorf("%s: plain is %v", name, got)
		}
	}
}
