package agent

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestOneAgentInANamespace(t *testing.T) {
	first, err := lockNamespace()
	require.NoError(t, err)
	_, err = lockNamespace()
	require.ErrorIs(t, err, errRunning, "a second agent in the namespace")
	if removed, err := (HostKernel{}).Flush(); !errors.Is(err, errRunning) || len(removed) > 0 {
		t.Fatalf("flush beside an agent: %v, %v", removed, err)
	}
	first.Close()
	again, err := lockNamespace()
	require.NoError(t, err, "after the first has ended")
	again.Close()
}
