package setup

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestTheLogSaysWhyTheAgentDidNotStart(t *testing.T) {
	for log, want := range map[string]string{
		"":                              "<nil>",
		"time=1 level=INFO msg=ready\n": "<nil>",
		"earshot: old\ntime=1 level=WARN msg=\"cannot start yet\" reason=\"open \\\"x\\\": in use\" hint=\"\"\ntime=2 level=INFO msg=stopping\n": `open "x": in use`,
		"time=1 level=WARN msg=\"cannot start yet\" reason=busy\nearshot: bind: in use\nhint: stop it\n":                                         "bind: in use",
	} {
		assert.Equal(t, want, fmt.Sprint(errorIn(log)), "%q", log)
	}
}
