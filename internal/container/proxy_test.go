package container

import (
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"syscall"
	"testing"

	"github.com/prometheus/procfs"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/sockets"
)

func TestAProxyNamesItsTarget(t *testing.T) {
	const docker = "docker-proxy -container-ip 172.17.0.2 -container-port 80 "
	port := Port{Network: "tcp", At: netip.MustParseAddrPort("192.0.2.20:3000")}
	for line, want := range map[string]uint16{
		docker + "-proto tcp -host-ip 0.0.0.0 -host-port 3000":    80,
		docker + "-proto tcp -host-ip 192.0.2.20 -host-port 3000": 80,
		docker + "-proto tcp -host-ip 127.0.0.1 -host-port 3000":  0,
		docker + "-proto tcp -host-ip :: -host-port 3000":         0,
		docker + "-proto udp -host-ip 0.0.0.0 -host-port 3000":    0,
		docker + "-proto tcp -host-ip 0.0.0.0 -host-port":         0,

		"pasta -t 22 -t 2999-3001:79-81": 80, "pasta --tcp-ports 22,3000": 3000, "pasta -t 192.0.2.20/3000:80": 80,
		"pasta -t 127.0.0.1/3000:80": 0, "pasta -u 3000 -T 3000 -t auto": 0, "pasta -t 1-4000,~3000": 0, "passt.avx2 -t 3000": 0,
	} {
		args := strings.Fields(line)
		to, found := holders[args[0]].target(args, port)
		if found != (want != 0) || found && to.Port() != want {
			t.Errorf("%s: %v, %v, want port %d", line, to, found, want)
		}
	}
}

func TestAProxyRunsAsTheUserOfThePort(t *testing.T) {
	at := netip.MustParseAddrPort("192.0.2.20:3000")
	ofRoot := Port{Network: "tcp", At: at, Own: []sockets.Listener{{Address: at}}}
	child := exec.Command("sleep", "infinity")
	if os.Getuid() == 0 {
		child.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: 65534}}
	}
	if err := child.Start(); err != nil {
		t.Skipf("no other user: %v", err)
	}
	defer func() { _, _ = child.Process.Kill(), child.Wait() }()
	process, err := procfs.NewProc(child.Process.Pid)
	require.NoError(t, err)
	assert.False(t, ofRoot.sharesUser(process), "another user's process counts")
}

func BenchmarkCensus(b *testing.B) {
	for b.Loop() {
		takeCensus()
	}
	all, err := procfs.AllProcs()
	require.NoError(b, err)
	b.ReportMetric(float64(len(all)), "processes")
}

// BenchmarkIdleLook is what each attempt of a check costs. Run it in a network namespace of its own.
func BenchmarkIdleLook(b *testing.B) {
	self := sockets.Process(os.Getpid())
	n := namespace{self, inodeOf(self.Net(markFile))}
	for _, network := range []string{"tcp", "udp"} {
		b.Run(network, func(b *testing.B) {
			var l listing
			for b.Loop() {
				l = l.renewed(n, network, netip.MustParseAddrPort("192.0.2.20:1"))
			}
		})
	}
}
