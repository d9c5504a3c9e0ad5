package packages

import (
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
)

var joinLine = regexp.MustCompile(`(?m)^  sudo earshot (join \S+ \S+)$`)

// engineConfig has podman do without what this machine may lack: control groups, a journal, and the right to
// raise limits.
const engineConfig = `[containers]
cgroups = "disabled"
log_driver = "k8s-file"
default_ulimits = ["nofile=1024:1024", "nproc=1024:1024"]
[engine]
events_logger = "file"
`

// goImage is a stand-in for the image that the container file begins with. The programs are the machine's.
const goImage = `set -e
mkdir -p /tmp/image/etc/ssl/certs /tmp/image/usr /tmp/image/tmp
for dir in bin lib lib64; do ln -s usr/$dir /tmp/image/$dir; done
cp /etc/ssl/certs/ca-certificates.crt /tmp/image/etc/ssl/certs
tar -C /tmp/image -c . | podman import -c ENV=PATH=/usr/local/go/bin:/usr/bin -c ENV=GOPROXY=off -c ENV=GOMODCACHE=/go/modules -c ENV=GOCACHE=/go/cache - docker.io/library/golang:1.27`

// documented returns the commands in the head of the container file that begin with some words.
func documented(t *testing.T, words string) string {
	t.Helper()
	text, err := os.ReadFile("../../cmd/earshot/package/Containerfile")
	require.NoError(t, err)
	head := strings.NewReplacer("\\\n#", "", "\n# ", "\n").Replace("\n" + string(text))
	for line := range strings.Lines(head) {
		if command, ok := strings.CutPrefix(strings.TrimSpace(line), words); ok {
			return words + command
		}
	}
	t.Fatalf("the container file names no command %q", words)
	return ""
}

// podmanHost is a machine with podman. Its commands have the machine's root as their only one, because a container
// that begins in a chroot cannot be entered later.
type podmanHost struct {
	*machine
	root *lab.Process // keeps that root
}

func newPodmanHost(m *machine) podmanHost {
	m.t.Helper()
	if !m.has("/usr/bin/podman") {
		testenv.Missing(m.t, "this Debian has no podman")
	}
	m.bind("/sys", "/sys")
	m.bind(scratch(m.t), "/var/lib/containers") // layers cannot lie on layers
	unshare, err := lab.FindProgram("unshare")
	require.NoError(m.t, errors.Join(
		err,
		// crun refuses machines that have both versions of control groups.
		unix.Mount("none", m.path("/sys/fs/cgroup"), "cgroup2", 0, ""),
		os.WriteFile(m.path("/etc/containers/containers.conf"), []byte(engineConfig), 0o644),
	))
	const turn = `cd "$0" && pivot_root . mnt && exec chroot . sh -c 'umount -l /mnt && touch /run/turned && exec sleep infinity'`
	root, err := m.Namespace.Start(lab.Command{Path: unshare, Args: []string{"--mount", "--propagation", "private", "sh", "-c", turn, m.root}})
	require.NoError(m.t, err)
	lab.Eventually(m.t, settled, "the machine has a root of its own", func() error {
		if !m.has("/run/turned") {
			return errors.New("not yet")
		}
		return nil
	})
	h := podmanHost{m, root}
	m.t.Cleanup(func() { h.shell("podman rm --force --all") })
	return h
}

// shell runs a command as somebody types it. It must succeed.
func (h podmanHost) shell(command string) string {
	h.t.Helper()
	return h.does("nsenter", "--mount=/proc/"+strconv.Itoa(h.root.Pid())+"/ns/mnt", "sh", "-c", command)
}

// Three machines run the image as the container file says, and are a cluster.
func TestTheContainer(t *testing.T) {
	l, machines := newMachines(t, 3)
	mounts := "-v /usr:/usr:ro"
	for name, at := range map[string]string{"GOROOT": "/usr/local/go", "GOMODCACHE": "/go/modules", "GOCACHE": "/go/cache"} {
		dir, err := exec.Command("go", "env", name).Output()
		require.NoError(t, err)
		machines[0].bind(strings.TrimSpace(string(dir)), at)
		mounts += " -v " + at + ":" + at
	}
	machines[0].bind(filepath.Join(os.Getenv(envBuild), "source"), "/src")
	var all []podmanHost
	for _, m := range machines {
		all = append(all, newPodmanHost(m))
	}
	first := all[0]
	first.shell(goImage)
	first.shell("cd /src && " + strings.Replace(documented(t, "podman build"), "build", "build --isolation chroot "+mounts, 1))
	first.shell("podman create --name files earshot && podman cp files:/earshot /tmp/ && podman cp files:" + copyright + " /tmp/")
	hasLicences(t, first.path("/tmp/earshot"), first.path("/tmp/copyright"), fullMPL)
	first.shell("podman save -o /tmp/earshot.tar earshot")
	for _, m := range all[1:] {
		m.shell("podman load -i " + m.put(first.path("/tmp/earshot.tar")))
	}
	for i, m := range all {
		m.shell(documented(t, "mkdir"))
		begin := "init " + address + " 80"
		if i > 0 {
			invitation := joinLine.FindStringSubmatch(first.shell(strings.Replace(documented(t, "podman exec"), "status", "invite", 1)))
			require.NotNil(t, invitation, "no invitation")
			begin = invitation[1]
		}
		t.Log(m.shell(strings.Replace(documented(t, "podman run --rm"), "init ADDRESS PORT", begin+" --node "+m.Name, 1)))
		m.shell(documented(t, "podman run -d"))
		m.shell("ln -s ../var/lib/containers/storage/volumes/earshot-run/_data/earshot.sock /run/") // for answer
		answer(t, machines[:i+1]...)
	}
	requests(t, l)()
	t.Log(first.shell(documented(t, "podman exec")))
}
