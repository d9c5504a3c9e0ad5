package machines

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
)

// Machine is a Debian machine with nginx on port 80. Its disk is in memory, and outlasts its boots.
type Machine struct {
	Name string    // n1, n2, …
	Addr string    // its own address: 192.168.56.11, …
	Port *lab.Port // its cable

	lab  *Lab
	dir  string
	root string
	boot atomic.Pointer[boot] // the last one

	socket string // the agent's, if it is not the default
}

// site has nginx name its machine in each answer, and take 3 s for /download.
const site = `add_header X-Earshot-Node %s;
map $uri $download_rate { /download 100k; default 0; }
limit_rate $download_rate;
keepalive_requests 1000000;
`

// newMachine makes the disk of a machine that is off.
func (l *Lab) newMachine(number int) *Machine {
	l.t.Helper()
	m := &Machine{Name: fmt.Sprintf("n%d", number), lab: l, dir: l.t.TempDir()}
	m.Port = l.Wire.Service.BarePort(m.Name, byte(10+number))
	m.Addr, m.root = m.Port.Addr.String(), filepath.Join(m.dir, "root")
	if l.Docker {
		m.mountCopy(dockerLayer()+"/files:"+l.Suite.root(), m.root)
		m.mountDockerData()
	} else {
		m.mountCopy(l.Suite.root(), m.root)
	}
	l.t.Cleanup(func() {
		if l.t.Failed() {
			l.t.Logf("journal of %s:\n%s", m.Name, m.Journal("--lines=400", "--output=short-precise", "--no-hostname"))
		}
	})
	id := make([]byte, 16)
	rand.Read(id)
	m.Write("/etc/machine-id", fmt.Sprintf("%x\n", id))
	m.Write("/etc/hostname", m.Name+"\n")
	m.Write("/etc/hosts", fmt.Sprintf("127.0.0.1 localhost\n127.0.1.1 %s.test %[1]s\n", m.Name))
	m.Write("/etc/nginx/conf.d/test.conf", fmt.Sprintf(site, m.Name))
	m.Write("/var/www/html/index.html", m.Name+"\n")
	m.Write("/var/www/html/download", strings.Repeat("x", 3*100<<10))
	m.configureNetwork()
	return m
}

// mountCopy shows a directory at another place until the test ends. What changes there is in memory.
func (m *Machine) mountCopy(dir, at string) {
	m.t().Helper()
	changes, err := os.MkdirTemp("", "changes") // the options cannot have every name that t.TempDir can
	m.must(err)
	m.must(errors.Join(os.MkdirAll(at, 0o755), os.Mkdir(changes+"/upper", 0o755), os.Mkdir(changes+"/work", 0o755)))
	m.must(unix.Mount("overlay", at, "overlay", 0, fmt.Sprintf("lowerdir=%s,upperdir=%[2]s/upper,workdir=%[2]s/work", dir, changes)))
	m.t().Cleanup(func() {
		m.CutPower()
		m.must(errors.Join(unix.Unmount(at, unix.MNT_DETACH), os.RemoveAll(changes)))
	})
}

// Borrow gives the machine a copy of a directory of the host, from its next boot on.
func (m *Machine) Borrow(dir, at string) {
	m.t().Helper()
	m.mountCopy(dir, filepath.Join(m.root, at))
}

func (m *Machine) t() *testing.T { return m.lab.t }

func (m *Machine) must(err error) {
	m.t().Helper()
	if err != nil {
		m.t().Fatalf("%s: %v", m.Name, err)
	}
}

// Run runs a shell command as root, and returns all that it prints.
func (m *Machine) Run(command string) string {
	m.t().Helper()
	m.lab.Logf("%s# %s", m.Name, command)
	out, err := m.Try(command)
	require.NoError(m.t(), err)
	return out
}

// Try is Run for a command that may fail. The error has the command and its output.
func (m *Machine) Try(command string) (string, error) {
	b := m.running()
	if b == nil {
		return "", fmt.Errorf("%s is off", m.Name)
	}
	// No pipe: a daemon might keep it open.
	output, err := os.CreateTemp("", "output")
	if err != nil {
		return "", err
	}
	defer os.Remove(output.Name())
	defer output.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 3*Patience)
	defer cancel()
	args := append([]string{
		"--target", strconv.Itoa(b.keeper.Pid()), "--mount", "--uts", "--ipc", "--net", "--cgroup", "--pid=" + b.proc("ns/pid_for_children"),
	}, confined()...)
	cmd := exec.CommandContext(ctx, "nsenter", append(args, "DEBIAN_FRONTEND=noninteractive", "sh", "-c", command)...)
	cmd.Stdout, cmd.Stderr = output, output
	err = cmd.Run()
	out, readErr := os.ReadFile(output.Name())
	if err = errors.Join(err, readErr); err != nil {
		err = fmt.Errorf("%s# %s\n%s%w", m.Name, command, out, err)
	}
	return string(out), err
}

// Await runs a command until it succeeds, and returns what it prints then.
func (m *Machine) Await(command string) (out string) {
	m.t().Helper()
	m.lab.Eventually("a command succeeds", func() (err error) {
		out, err = m.Try(command)
		return err
	})
	return out
}

// files calls f with the machine's files. No link in them can lead to the host's.
func (m *Machine) files(name string, f func(root *os.Root, name string) error) error {
	dir := m.root
	if b := m.running(); b != nil {
		dir = b.proc("root") // with /run and /tmp
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return err
	}
	defer root.Close()
	return f(root, strings.TrimPrefix(name, "/"))
}

// Write writes a file and makes its directory, also while the machine is off. A script becomes executable.
func (m *Machine) Write(name, text string) {
	m.t().Helper()
	mode := fs.FileMode(0o644)
	if strings.HasPrefix(text, "#!") {
		mode = 0o755
	}
	m.write(name, text, mode)
}

func (m *Machine) write(name, text string, mode fs.FileMode) {
	m.t().Helper()
	m.must(m.files(name, func(root *os.Root, name string) error {
		return errors.Join(root.MkdirAll(filepath.Dir(name), 0o755), root.WriteFile(name, []byte(text), mode))
	}))
}

// Append adds text to a file that exists.
func (m *Machine) Append(name, text string) {
	m.t().Helper()
	m.Write(name, m.Read(name)+text)
}

// Read returns the text of a file.
func (m *Machine) Read(name string) string {
	m.t().Helper()
	var text []byte
	m.must(m.files(name, func(root *os.Root, name string) (err error) {
		text, err = root.ReadFile(name)
		return err
	}))
	return string(text)
}

// Has reports whether a file, directory or link exists.
func (m *Machine) Has(name string) bool {
	m.t().Helper()
	err := m.files(name, func(root *os.Root, name string) error {
		_, err := root.Lstat(name)
		return err
	})
	if !errors.Is(err, fs.ErrNotExist) {
		m.must(err)
	}
	return err == nil
}

// Put copies a file of the host to /var/tmp, and returns its path there.
func (m *Machine) Put(file string) string {
	m.t().Helper()
	text, err := os.ReadFile(file)
	m.must(err)
	at := "/var/tmp/" + filepath.Base(file)
	m.Write(at, string(text))
	return at
}

// Install installs a deb of the host, or upgrades to it.
func (m *Machine) Install(deb string) string {
	m.t().Helper()
	return m.Run("dpkg --install " + m.Put(deb))
}

// replaceProgram puts the program of EARSHOT_BIN, if any, in the place of the package's.
func (m *Machine) replaceProgram() {
	m.t().Helper()
	if bin := os.Getenv(envBin); bin != "" {
		m.Run("install " + m.Put(bin) + ` "$(command -v earshot)"`)
	}
}

// Journal returns what journalctl prints with these arguments, of all boots. The machine may be off.
func (m *Machine) Journal(args ...string) string {
	m.t().Helper()
	out, err := m.onDisk(append([]string{"journalctl", "--directory=/var/log/journal", "--no-pager", "--quiet"}, args...)...)
	if err != nil {
		m.t().Errorf("%s: journalctl: %v", m.Name, err)
	}
	return out
}

// onDisk runs a program of the machine that needs only its files.
func (m *Machine) onDisk(command ...string) (string, error) {
	const enter = `mount -t proc -o ro proc "$0/proc" && exec unshare --root "$0" "$@"`
	args := append([]string{"--mount", "sh", "-c", enter, m.root}, confined()...)
	out, err := exec.Command("unshare", append(args, command...)...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("%w: %s", err, out)
	}
	return string(out), err
}
