package agent

import (
	"bytes"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"
)

const envCrash = "EARSHOT_TEST_CRASH"

// A panic in any goroutine ends the agent by a signal, with its stack in the log and without
// a core file. Status 2 would keep systemd from starting it again.
func TestPanicEndsTheAgentByASignal(t *testing.T) {
	if os.Getenv(envCrash) != "" {
		prepareCrash()
		go func() {
			panic("a fault")
		}()
		select {}
	}
	cmd := exec.Command("/proc/self/exe", "-test.run", t.Name())
	cmd.Env = append(os.Environ(), envCrash+"=1")
	cmd.Dir = t.TempDir()
	var log bytes.Buffer
	cmd.Stderr = &log
	var was unix.Rlimit
	require.NoError(t, unix.Getrlimit(unix.RLIMIT_CORE, &was))
	require.NoError(t, unix.Setrlimit(unix.RLIMIT_CORE, &unix.Rlimit{Cur: was.Max, Max: was.Max}))
	_ = cmd.Run()
	require.NoError(t, unix.Setrlimit(unix.RLIMIT_CORE, &was))
	status, ok := cmd.ProcessState.Sys().(syscall.WaitStatus)
	if !ok || status.Signal() != syscall.SIGABRT || status.CoreDump() {
		t.Errorf("ended with %v", cmd.ProcessState)
	}
	if !strings.Contains(log.String(), "panic: a fault") || !strings.Contains(log.String(), "TestPanicEndsTheAgentByASignal") {
		t.Errorf("the log has no stack:\n%s", &log)
	}
}
