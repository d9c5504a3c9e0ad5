package nfttest

import (
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/cilium/ebpf"
	"github.com/cilium/ebpf/asm"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/internal/devtools/testenv"
	"earshot/nft/conn"
)

// NFT runs nft in the namespace, and returns what it prints. After a failure that is its error output.
func (n *Namespace) NFT(input string, args ...string) (out string, err error) {
	n.t.Helper()
	var stdout, stderr strings.Builder
	cmd := exec.Command(testenv.Tool(n.t, "nft"), args...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = strings.NewReader(input), &stdout, &stderr
	n.Do(func() { err = cmd.Run() })
	if err != nil {
		return stderr.String(), err
	}
	return stdout.String(), nil
}

// HasLinux reports whether the running kernel is this release or a later one.
func HasLinux(t testing.TB, major, minor int) bool {
	t.Helper()
	var name unix.Utsname
	require.NoError(t, unix.Uname(&name))
	var x, y int
	_, err := fmt.Sscanf(unix.ByteSliceToString(name.Release[:]), "%d.%d", &x, &y)
	require.NoError(t, err)
	return x > major || x == major && y >= minor
}

// NeedLinux skips the test on a kernel before the release that brought a feature.
func NeedLinux(t testing.TB, major, minor int, feature string) {
	t.Helper()
	if !HasLinux(t, major, minor) {
		t.Skipf("needs Linux %d.%d for %s", major, minor, feature)
	}
}

// HasPacketRenewal reports whether this kernel lets packets renew the lease. It does not ask the code
// under test.
func HasPacketRenewal(t testing.TB) bool {
	t.Helper()
	tick, err := conn.Jiffy()
	require.NoError(t, err)
	return HasLinux(t, 5, 16) && tick <= 4*time.Millisecond
}

// NeedPacketRenewal skips the test on a kernel where only transactions renew the lease.
func NeedPacketRenewal(t testing.TB) {
	t.Helper()
	if !HasPacketRenewal(t) {
		t.Skip("needs Linux 5.16 with timer ticks of 4 ms or less, where packets renew the lease")
	}
}

// NeedXDP skips the test where Earshot's XDP program cannot be loaded: before Linux 5.11, and where the
// kernel refuses even an empty program, as in a user namespace.
func NeedXDP(t testing.TB) {
	t.Helper()
	NeedLinux(t, 5, 11, "XDP without a limit on locked memory")
	const pass = 2 // XDP_PASS
	p, err := ebpf.NewProgram(&ebpf.ProgramSpec{Type: ebpf.XDP, Instructions: asm.Instructions{asm.Mov.Imm(asm.R0, pass), asm.Return()}})
	if errors.Is(err, unix.EPERM) {
		t.Skip("no privilege to load XDP programs:", err)
	}
	require.NoError(t, err)
	require.NoError(t, p.Close())
}
