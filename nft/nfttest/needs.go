package nfttest

import (
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"earshot/internal/testenv"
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
	Must(t, unix.Uname(&name))
	var x, y int
	_, err := fmt.Sscanf(unix.ByteSliceToString(name.Release[:]), "%d.%d", &x, &y)
	Must(t, err)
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
	Must(t, err)
	return HasLinux(t, 5, 16) && tick <= 4*time.Millisecond
}

// NeedPacketRenewal skips the test on a kernel where only transactions renew the lease.
func NeedPacketRenewal(t testing.TB) {
	t.Helper()
	if !HasPacketRenewal(t) {
		t.Skip("needs Linux 5.16 with timer ticks of 4 ms or less, where packets renew the lease")
	}
}
