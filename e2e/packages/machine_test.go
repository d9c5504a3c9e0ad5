package packages

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
	"earshot/e2e/load"
	"earshot/internal/devtools/testenv"
)

const (
	address   = "192.168.56.20"
	installed = 5 * time.Minute // for one command, on a busy machine
	settled   = time.Minute     // for a cluster
)

// machine is a node of a lab with a fresh Debian of its own. It does not boot: it only runs commands.
type machine struct {
	*lab.Node
	t    *testing.T
	root string
}

// needPackages ends a test if TestMain has not made the packages and a fresh Debian.
func needPackages(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("a long test: run it with make stories")
	}
	if os.Getenv(envRoot) == "" || os.Getenv(envBuild) == "" {
		testenv.Missing(t, "no fresh Debian: debootstrap or another tool has failed")
	}
}

// newMachines are fresh machines with web servers, and a client.
func newMachines(t *testing.T, count int) (*lab.Lab, []*machine) {
	t.Helper()
	needPackages(t)
	l := lab.Start(t, lab.Options{Nodes: count, Clients: 1})
	require.NoError(t, load.NewServers(load.Service{HTTP: []string{":80"}}).Start(l.Nodes...))
	var all []*machine
	for _, n := range l.Nodes {
		all = append(all, newMachine(t, n))
	}
	return l, all
}

// newMachine gives a node a copy of Debian. What changes there is in memory.
func newMachine(t *testing.T, n *lab.Node) *machine {
	t.Helper()
	dir := scratch(t)
	m := &machine{Node: n, t: t, root: filepath.Join(dir, "root")}
	for _, name := range []string{"root", "upper", "work"} {
		require.NoError(t, os.Mkdir(filepath.Join(dir, name), 0o755))
	}
	layers := fmt.Sprintf("lowerdir=%s,upperdir=%[2]s/upper,workdir=%[2]s/work", os.Getenv(envRoot), dir)
	require.NoError(t, unix.Mount("overlay", m.root, "overlay", 0, layers))
	m.bind("/proc", "/proc")
	m.bind("/dev", "/dev")
	return m
}

// scratch returns a folder in memory. It goes as a whole, with what is mounted in it, even while podman still
// cleans up there.
func scratch(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	require.NoError(t, unix.Mount("tmpfs", dir, "tmpfs", 0, "mode=0755"))
	t.Cleanup(func() {
		assert.NoError(t, unix.Unmount(dir, unix.MNT_DETACH))
	})
	return dir
}

// path is where the test finds a file of the machine.
func (m *machine) path(name string) string { return filepath.Join(m.root, name) }

// bind shows a folder of the host in the machine.
func (m *machine) bind(host, name string) {
	m.t.Helper()
	require.NoError(m.t, errors.Join(
		os.MkdirAll(m.path(name), 0o755),
		unix.Mount(host, m.path(name), "", unix.MS_BIND|unix.MS_REC, ""),
	))
}

// does runs a command on the machine, and returns what it prints. It must succeed.
func (m *machine) does(command ...string) string {
	m.t.Helper()
	out, err := m.try(command...)
	assert.NoError(m.t, err)
	return out
}

func (m *machine) try(command ...string) (string, error) {
	chroot, err := lab.FindProgram("chroot")
	if err != nil {
		return "", err
	}
	ctx, cancel := context.WithTimeout(context.Background(), installed)
	defer cancel()
	r, err := m.Namespace.Run(ctx, lab.Command{Path: chroot, Args: append([]string{m.root}, command...), Env: []string{
		"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root", "TMPDIR=/tmp", "LC_ALL=C.UTF-8",
		"DEBIAN_FRONTEND=noninteractive",
	}})
	out := r.Stdout + r.Stderr
	if err == nil && r.Code != 0 {
		err = fmt.Errorf("%s# %s\nexit status %d\n%s", m.Name, strings.Join(command, " "), r.Code, out)
	}
	return out, err
}

// put copies a file to /tmp of the machine, and returns its path there.
func (m *machine) put(file string) string {
	m.t.Helper()
	at := filepath.Join("/tmp", filepath.Base(file))
	text, err := os.ReadFile(file)
	if err == nil {
		err = os.WriteFile(m.path(at), text, 0o644)
	}
	require.NoError(m.t, err)
	return at
}

func (m *machine) has(name string) bool {
	_, err := os.Lstat(m.path(name))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		m.t.Error(err)
	}
	return err == nil
}

// answer waits until each of some machines owns a part, and no other.
func answer(t *testing.T, machines ...*machine) {
	t.Helper()
	lab.Eventually(t, settled, "these machines answer, and no other", func() error {
		s, err := api.NewClient(machines[0].path("/run/earshot.sock")).Status(t.Context())
		if err != nil {
			return err
		}
		if len(s.Services) != 1 {
			return fmt.Errorf("%d services", len(s.Services))
		}
		own := map[string]bool{}
		for _, n := range s.Services[0].Nodes {
			if n.Own != "" && n.Waiting == "" {
				own[n.Name] = true
			}
		}
		for _, m := range machines {
			if !own[m.Name] {
				return fmt.Errorf("%s owns nothing: %v", m.Name, own)
			}
		}
		if len(own) != len(machines) {
			return fmt.Errorf("these answer: %v", own)
		}
		return nil
	})
}

// requests sends a client's requests until the test calls the result, which demands that none failed.
func requests(t *testing.T, l *lab.Lab) (finish func()) {
	t.Helper()
	c := l.Clients[0]
	run, err := load.Start(c.Namespace, load.Plan{
		Kind: load.HTTP, Target: netip.AddrPortFrom(netip.MustParseAddr(address), 80), Sources: c.SourceList(100), Rate: 100,
	})
	require.NoError(t, err)
	return func() {
		t.Helper()
		err := run.AwaitMore(200, settled)
		records, stopErr := run.Stop()
		require.NoError(t, errors.Join(err, stopErr))
		t.Logf("requests: %v", records.Summary())
		for _, r := range records.Failed() {
			t.Errorf("%s from %s after %v: %s", r.Failure, r.Client, r.Latency, r.Detail)
		}
	}
}
