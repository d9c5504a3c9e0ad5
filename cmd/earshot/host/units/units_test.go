package units

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"golang.org/x/sys/unix"

	"earshot/raftstore/cluster"
)

// fakeSystemd is a machine with systemd. Like the real one, it knows a drop-in only after a reload.
type fakeSystemd struct {
	Systemd
	t     *testing.T
	mount string // of the cgroups

	mu      sync.Mutex
	units   map[string]Properties
	sockets []Socket
	reloads int
	masked  bool
	broken  bool
}

func newFakeSystemd(t *testing.T, mount string) *fakeSystemd {
	f := &fakeSystemd{t: t, mount: mount, units: map[string]Properties{
		Agent:               {"MainPID": strconv.Itoa(os.Getpid()), "Before": "multi-user.target", "ActiveState": "active"},
		"multi-user.target": {"Before": "late.service"},
		"late.service":      {"ActiveState": "active"},
		"cron.service":      {"ActiveState": "active"},
		"dead.service":      {"ActiveState": "inactive"},
	}}
	f.Systemd = Systemd{Root: t.TempDir(), Ctl: f.ctl}
	f.write("/run/systemd/system/.keep", "")
	f.write("/proc/1/cgroup", "1:name=systemd:/\n0::/init.scope\n")
	f.write("/proc/self/cgroup", "0::/system.slice/earshot.service\n")
	f.write(mount+"/cgroup.controllers", "")
	return f
}

func (f *fakeSystemd) write(path, text string) {
	require.NoError(f.t, errors.Join(os.MkdirAll(filepath.Dir(f.path(path)), 0o755), os.WriteFile(f.path(path), []byte(text), 0o644)))
}

func (f *fakeSystemd) ctl(_ context.Context, args ...string) (out string, _ error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.broken {
		return "", errors.New("no bus")
	}
	if args[0] == "daemon-reload" {
		if f.reloads++; !f.masked {
			f.units[Agent]["After"] = strings.Join(f.ordered(Agent), " ")
		}
		return "", nil
	}
	for name, p := range f.units {
		if slices.ContainsFunc(args[3:], func(arg string) bool { return arg == name || arg == "*"+filepath.Ext(name) }) {
			for key, value := range p {
				for line := range strings.SplitSeq(value, "\n") {
					out += key + "=" + line + "\n"
				}
			}
			out += "Id=" + name + "\n\n"
		}
	}
	return out, nil
}

// socket makes one of a cgroup.
func (f *fakeSystemd) socket(port uint16, cgroup string) Socket {
	f.write(f.mount+cgroup+"/cgroup.procs", "")
	var st syscall.Stat_t
	require.NoError(f.t, syscall.Stat(f.path(f.mount+cgroup), &st))
	return Socket{Protocol: "tcp", Cgroup: st.Ino, Address: netip.AddrPortFrom(netip.IPv4Unspecified(), port)}
}

// keep runs the agent's part until the test ends.
func (f *fakeSystemd) keep() {
	go f.Keep(f.t.Context(), func() ([]Socket, error) {
		f.mu.Lock()
		defer f.mu.Unlock()
		return f.sockets, nil
	}, slog.New(slog.DiscardHandler))
}

// after changes the machine, lets time pass, and checks the drop-in and the number of reloads.
func (f *fakeSystemd) after(d time.Duration, change func(), want string, reloads int) {
	f.t.Helper()
	f.mu.Lock()
	change()
	f.mu.Unlock()
	time.Sleep(d)
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	if got := strings.Join(f.ordered(Agent), " "); got != want || f.reloads != reloads {
		f.t.Errorf("the drop-in has %q after %d reloads, want %q after %d", got, f.reloads, want, reloads)
	}
}

func TestTheUnitsOfASocket(t *testing.T) {
	for _, mount := range []string{"/sys/fs/cgroup", "/sys/fs/cgroup/unified"} {
		f := newFakeSystemd(t, mount)
		f.units["web.socket"] = Properties{"ActiveState": "active", "Listen": "/run/web (Stream)\n[::]:80 (Stream)", "Triggers": "app.service"}
		f.units["other.socket"] = Properties{"ActiveState": "active", "Listen": "[::]:8080 (Stream)\n[::]:80 (Datagram)"}
		f.units["off.socket"] = Properties{"ActiveState": "inactive", "Listen": "[::]:80 (Stream)"}
		for cgroup, want := range map[string]string{
			"/system.slice/nginx.service":                                       "nginx.service",
			"/system.slice/_cpu.service":                                        "cpu.service",
			`/system.slice/system-web.slice/web@a\x2db.service`:                 `web@a\x2db.service`,
			"/system.slice/quadlet.service/runtime":                             "quadlet.service",
			"/user.slice/user-1000.slice/session-3.scope":                       "session-3.scope",
			"/user.slice/user-1000.slice/user@1000.service/app.slice/a.service": "user@1000.service",
			"/system.slice/docker-0abc.scope":                                   "docker.service",
			"/system.slice/docker-registry.service":                             "docker-registry.service",
			"/docker/0abc":                                                      "docker.service",
			"/kubepods.slice/cri-containerd-0abc.scope":                         "containerd.service",
			"/machine.slice/libpod-0abc.scope/container":                        "libpod-0abc.scope podman-restart.service",
			"/init.scope":                           "web.socket app.service",
			"/system.slice/web.socket":              "web.socket app.service",
			"/system.slice/a\nWants=b.service":      "web.socket app.service",
			"/lxc.payload.c/system.slice/x.service": "web.socket app.service",
		} {
			servers, err := f.Servers(t.Context(), []Socket{f.socket(80, cgroup)})
			if got := strings.Join(servers[0].Units, " "); got != want || err != nil {
				t.Errorf("%q: got %q, %v; want %q", cgroup, got, err, want)
			}
		}
	}
}

func TestListsAreUnquoted(t *testing.T) {
	got := Properties{"After": `a.service "b@c\\x2dd.service" e@f\x2dg.service "/srv/my data"`}.List("After")
	assert.Equal(t, []string{"a.service", `b@c\x2dd.service`, `e@f\x2dg.service`, "/srv/my data"}, got)
}

func TestUnitOrderFollowsTheServers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystemd(t, "/sys/fs/cgroup")
		nginx, dns := f.socket(80, "/system.slice/nginx.service"), f.socket(53, "/system.slice/dns.service")
		late := f.socket(25, "/system.slice/late.service")
		f.keep()
		f.after(3*askPause, func() {}, "", 0)
		f.after(lookPause, func() { f.sockets = []Socket{nginx, late} }, "nginx.service", 1)
		f.after(3*askPause, func() { f.sockets = nil }, "nginx.service", 1) // it restarts
		f.after(3*askPause, func() { f.sockets = []Socket{nginx} }, "nginx.service", 1)
		f.after(lookPause, func() { f.sockets, f.broken = []Socket{nginx, dns}, true }, "nginx.service", 1)
		f.after(retryPause+lookPause, func() { f.broken = false }, "dns.service nginx.service", 2)
		f.after(askPause+lookPause, func() { f.units["late.service"]["Before"] = "nginx.service" }, "dns.service", 3) // a cycle
	})
}

func TestAnUnknownServerMayBeAnyService(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystemd(t, "/sys/fs/cgroup/none") // cgroup v1
		f.write("/proc/1/cgroup", "1:name=systemd:/init.scope\n0::/\n")
		f.write("/proc/self/cgroup", "2:cpu:/\n1:name=systemd:/system.slice/earshot.service\n0::/\n")
		f.keep()
		f.after(lookPause, func() { f.sockets = []Socket{{Protocol: "tcp", Cgroup: 1}} }, "cron.service", 1)
	})
}

func TestAMaskedDropInCostsOneReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakeSystemd(t, "/sys/fs/cgroup")
		f.masked, f.sockets = true, []Socket{f.socket(80, "/system.slice/nginx.service")}
		f.keep()
		f.after(3*askPause, func() {}, "nginx.service", 1)
	})
}

func TestOnlyTheMainProcessOfAServiceOrdersIt(t *testing.T) {
	for name, change := range map[string]func(*fakeSystemd){
		"another's unit": func(f *fakeSystemd) { f.units[Agent]["MainPID"] = "1" },
		"a session":      func(f *fakeSystemd) { f.write("/proc/self/cgroup", "0::/user.slice/session-1.scope\n") },
		"no systemd":     func(f *fakeSystemd) { f.write("/proc/1/cgroup", "0::/\n") },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakeSystemd(t, "/sys/fs/cgroup")
				f.sockets = []Socket{f.socket(80, "/system.slice/nginx.service")}
				change(f)
				f.keep()
				f.after(3*askPause, func() {}, "", 0)
			})
		})
	}
}

func TestUnorderLeavesOtherDropIns(t *testing.T) {
	f := newFakeSystemd(t, "/sys/fs/cgroup")
	f.write("/run/systemd/system/earshot.service.d/override.conf", "")
	require.NoError(t, errors.Join(f.put(t.Context(), Agent, []string{"a.service"}), f.Unorder(t.Context(), Agent), f.Unorder(t.Context(), Agent)))
	left, _ := os.ReadDir(filepath.Dir(f.dropInOf(Agent)))
	if len(left) != 1 || left[0].Name() != "override.conf" || f.units[Agent]["After"] != "" || f.reloads != 2 {
		t.Errorf("left %v, After=%s, %d reloads", left, f.units[Agent]["After"], f.reloads)
	}
}

func TestSocketsOfAService(t *testing.T) {
	for _, free := range []int{0, 1} {
		config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
			return c.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.SOL_IP, unix.IP_FREEBIND, free) })
		}}
		l, err := config.Listen(t.Context(), "tcp", "127.0.0.1:0")
		require.NoError(t, err)
		defer l.Close()
		port := l.Addr().(*net.TCPAddr).Port
		service := func(address, ports string) []cluster.Definition {
			return []cluster.Definition{{Address: netip.MustParsePrefix(address), Ports: []string{fmt.Sprintf(ports, port)}}}
		}
		got, err := Sockets(service("127.0.0.1/8", "tcp/%d"))
		if err != nil || len(got) != 1 || got[0].FreeBind != (free == 1) || got[0].Cgroup == 0 {
			t.Errorf("IP_FREEBIND %d: got %+v, %v", free, got, err)
		}
		if got, _ := Sockets(service("127.0.0.2/8", "tcp/%d")); len(got) > 0 {
			t.Errorf("another address has %+v", got)
		}
	}
}
