package process

import (
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

func TestChildrenCountWhileTheyRunAndAfterwards(t *testing.T) {
	const burnt = 200 * time.Millisecond
	child := exec.CommandContext(t.Context(), "sh", "-c", "while :; do :; done")
	err := child.Start()
	require.NoError(t, err)
	for range time.Tick(tick) {
		u, err := UsageOf(child.Process.Pid)
		require.NoError(t, err)
		if u.CPU >= burnt {
			break
		}
	}
	counts := func(state string) {
		own, _ := UsageOf(os.Getpid())
		all, err := FamilyCPU(os.Getpid())
		if err != nil || all-own.CPU < burnt {
			t.Errorf("with a child that %s: %v, of which %v are its own: %v", state, all, own.CPU, err)
		}
	}
	counts("runs")
	_ = child.Process.Kill()
	_ = child.Wait() // it reports the signal
	counts("has ended")
}
