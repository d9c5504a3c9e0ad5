package cluster

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestMayAddVoter(t *testing.T) {
	for _, c := range []struct {
		what           string
		voters, living int
		want           bool
	}{
		{what: "the first", voters: 0, living: 0, want: true},
		{what: "a fifth beside four that live", voters: 4, living: 4, want: true},
		{what: "a sixth", voters: 5, living: 5, want: false},
		{what: "a fourth where two of three live: the new one would have to follow at once", voters: 3, living: 2, want: false},
		{what: "a fifth where three of four live", voters: 4, living: 3, want: true},
	} {
		assert.Equal(t, c.want, MayAddVoter(c.voters, c.living), "%s may vote", c.what)
	}
}
