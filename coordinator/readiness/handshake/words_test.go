package handshake

import (
	"net/netip"
	"testing"

	"earshot/nft/spec"
	"earshot/raftstore/cause"
)

// The leader and the peers get only the sentence.
func TestTheSentenceOfEachFaultHasItsCause(t *testing.T) {
	for _, port := range []spec.Port{{Protocol: spec.TCP, Number: 53}, {Protocol: spec.UDP, Number: 53}} {
		for _, step := range []spec.Step{spec.StepWrongSource, stepUnanswered, spec.StepReset, spec.StepNoACK, spec.StepDropped} {
			text := describe(netip.IPv6Loopback(), port, step)
			if got := cause.Of(text, false); got != cause.Handshakes {
				t.Errorf("%q is read as %s", text, got.Row().Code)
			}
		}
	}
}
