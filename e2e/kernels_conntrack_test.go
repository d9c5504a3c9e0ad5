//go:build kernels

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
	"earshot/nft/sysctl"
)

const conntrackMax, conntrackBuckets = "net/netfilter/nf_conntrack_max", "net/netfilter/nf_conntrack_buckets"

// firstNetwork is a descriptor of a guest's first network namespace. The process that runs the tests inherits it.
var firstNetwork = func() int {
	const variable = "EARSHOT_FIRST_NETWORK"
	fd, err := strconv.Atoi(os.Getenv(variable))
	if err != nil && testenv.InGuest() {
		fd, _ = unix.Open("/proc/self/ns/net", unix.O_RDONLY, 0) // enterFirstNetwork fails without it
		_ = os.Setenv(variable, strconv.Itoa(fd))
	}
	return fd
}()

// enterFirstNetwork moves the test's goroutine there, with the programs that it starts. Its thread ends with the test.
func enterFirstNetwork(t *testing.T) {
	runtime.LockOSThread()
	require.NoError(t, unix.Setns(firstNetwork, unix.CLONE_NEWNET))
}

func conntrackSize(t *testing.T) (entries, buckets int) {
	entries, err := sysctl.Read(conntrackMax)
	require.NoError(t, err)
	buckets, err = sysctl.Read(conntrackBuckets)
	require.NoError(t, err)
	return entries, buckets
}

// Only a guest may have its table changed. A lab's node is like a container on it.
func TestASmallConntrackTableGrows(t *testing.T) {
	l := guestLab(t, 1, map[string]lab.Service{"web": guestService(serviceAddr)})
	n := l.Nodes[0]
	startAndShare(t, l)
	enterFirstNetwork(t)
	asWithOneGiB := func() {
		require.NoError(t, sysctl.Write(conntrackMax, 8192))
		require.NoError(t, sysctl.Write(conntrackBuckets, 8192))
	}
	awaitNote := func(wanted bool) (status string) {
		lab.Eventually(t, formLimit, "the note in the status", func() error {
			if s, err := n.API.StatusWithoutFlows(t.Context()); err != nil || (s.Cluster.Note != "") != wanted {
				return fmt.Errorf("%q, %w", s.Cluster.Note, err)
			}
			return nil
		})
		return command(t, n, "status")
	}

	asWithOneGiB()
	status := awaitNote(true)
	testenv.Contains(t, status, "healthy", "only 819 connections a second")
	printed := regexp.MustCompile("`sysctl -w (.*?)`").FindStringSubmatch(status)
	require.NotNil(t, printed, status)
	dryRun := command(t, n, "init", secondAddr.String(), "80", "--dry-run", "--node", "other")
	testenv.Contains(t, dryRun, printed[0])
	for setting := range strings.FieldsSeq(printed[1]) {
		name, text, _ := strings.Cut(setting, "=")
		value, err := strconv.Atoi(text)
		require.NoError(t, err)
		require.NoError(t, sysctl.Write(strings.ReplaceAll(name, ".", "/"), value))
	}
	testenv.NotContains(t, awaitNote(false), "sysctl")

	asWithOneGiB()
	dir := t.TempDir()
	config := filepath.Join(dir, "earshot.yaml")
	text := fmt.Sprintf("{node: first, listen: 127.0.0.1, peers: [127.0.0.1], data_dir: %s/data, key_file: %[1]s/key, socket: %[1]s/sock}", dir)
	require.NoError(t, os.WriteFile(config, []byte(text), 0o600))
	require.NoError(t, exec.Command("ip", "link", "set", "lo", "up").Run())
	require.NoError(t, exec.Command(n.Bin(), "keygen", dir+"/key").Run())
	agent := exec.Command(n.Bin(), "agent", "--config", config)
	agent.Stderr = t.Output()
	require.NoError(t, agent.Start())
	defer func() {
		assert.NoError(t, agent.Process.Signal(syscall.SIGKILL))
		_ = agent.Wait() // it was killed
		assert.NoError(t, exec.Command(n.Bin(), "flush").Run())
	}()
	lab.Eventually(t, formLimit, "an agent in the first namespace raises the size", func() error {
		if entries, buckets := conntrackSize(t); entries != 262144 || buckets != 65536 {
			return fmt.Errorf("%d entries in %d buckets", entries, buckets)
		}
		return nil
	})
}
