package agent

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOneAgentInANamespace(t *testing.T) {
	first, err := lockNamespace()
	require.NoError(t, err)
	if _, err := lockNamespace(); !errors.Is(err, errRunning) {
		t.Fatalf("a second agent in the namespace: %v", err)
	}
	if removed, err := (HostKernel{}).Flush(); !errors.Is(err, errRunning) || len(removed) > 0 {
		t.Fatalf("flush beside an agent: %v, %v", removed, err)
	}
	first.Close()
	again, err := lockNamespace()
	require.NoError(t, err, "after the first has ended")
	again.Close()
}
