package machines

import (
	"crypto/rand"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
)

//go:embed boot.sh
var bootScript string

// confined is what stands before each program of a machine: it cannot reach the host's kernel, clock or power.
func confined() []string {
	return []string{
		"setpriv", "--bounding-set",
		"-sys_module,-sys_time,-sys_rawio,-sys_boot,-syslog,-wake_alarm,-block_suspend,-mac_admin,-mac_override,-audit_control,-audit_read",
		"env", "-i", "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin", "HOME=/root", "LANG=C.UTF-8",
	}
}

// boot is a machine's life from power on to power off. Each has a new network namespace, so no rule, address
// or connection is left.
type boot struct {
	network *lab.Namespace
	keeper  *lab.Process // the parent of process 1, in the machine's namespaces
	off     chan struct{}
}

func (b *boot) proc(name string) string {
	return filepath.Join("/proc", strconv.Itoa(b.keeper.Pid()), name)
}

// kill ends process 1. The keeper follows when all other processes have ended.
func (b *boot) kill() error {
	all, _ := filepath.Glob("/proc/[0-9]*/status") // the pattern is valid
	for _, file := range all {
		status, _ := os.ReadFile(file) // it may have ended
		if strings.Contains(string(status), fmt.Sprintf("\nPPid:\t%d\n", b.keeper.Pid())) {
			first, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
			if first > 1 && unix.Kill(first, unix.SIGKILL) == nil {
				return nil
			}
		}
	}
	return b.keeper.Kill()
}

// running returns the machine's boot, or nil if it is off.
func (m *Machine) running() *boot {
	if b := m.boot.Load(); b != nil && b.keeper.Alive() {
		return b
	}
	return nil
}

// On reports whether the machine has power.
func (m *Machine) On() bool { return m.running() != nil }

// PowerOn starts the machine, and returns as soon as it takes commands.
func (m *Machine) PowerOn() {
	m.t().Helper()
	if m.On() {
		m.t().Fatalf("%s is on already", m.Name)
	}
	m.awaitOff()
	m.lab.Logf("%s: power on", m.Name)
	b, err := m.start()
	m.must(err)
	defer m.boot.Store(b) // no command may run before the machine has left the host's root
	lab.Eventually(m.t(), Patience, m.Name+" starts systemd", func() error {
		if !b.keeper.Alive() {
			console, _ := os.ReadFile(filepath.Join(m.dir, "console")) // there may be none
			m.t().Fatalf("%s does not boot: %s", m.Name, console)
		}
		_, err := os.Stat(b.proc("root/run/systemd/private"))
		return err
	})
}

func (m *Machine) start() (*boot, error) {
	id, err := os.ReadFile("/proc/sys/kernel/random/uuid")
	if err != nil {
		return nil, err
	}
	group := filepath.Join(groups, m.Name+"-"+rand.Text())
	if err := errors.Join(os.Mkdir(group, 0o755), os.WriteFile(filepath.Join(m.dir, "boot_id"), id, 0o444)); err != nil {
		return nil, err
	}
	b := &boot{off: make(chan struct{})}
	if b.network, err = lab.NewNamespace(m.Name); err != nil {
		return nil, err
	}
	const enter = `echo 0 >"$0/cgroup.procs" && exec unshare --pid --mount --uts --ipc --cgroup --kill-child "$@"`
	args := append([]string{"-c", enter, group, "sh", "-c", bootScript, "boot.sh", m.root}, confined()...)
	if err := m.Port.Attach(b.network); err != nil {
		b.network.Close()
		return nil, err
	}
	b.keeper, err = b.network.Start(lab.Command{
		Path: "/bin/sh", Args: append(args, "container=other", "/lib/systemd/systemd"),
		Env: []string{"PATH=/usr/sbin:/usr/bin:/sbin:/bin"}, Log: filepath.Join(m.dir, "console"),
	})
	if err != nil {
		b.network.Close()
		return nil, err
	}
	go func() {
		<-b.keeper.Done()
		_ = m.Port.Detach() // if a test has deleted the interface, it is gone already
		b.network.Close()
		close(b.off)
	}()
	return b, nil
}

// Boot starts the machine, and waits until systemd has finished and the machine has its address.
func (m *Machine) Boot() {
	m.t().Helper()
	m.PowerOn()
	lab.Eventually(m.t(), Patience, m.Name+" boots", func() error {
		// It fails for "degraded", too: whether a unit may fail is the test's decision.
		out, _ := m.Try("systemctl is-system-running --wait")
		if state := strings.TrimSpace(out); state != "running" && state != "degraded" {
			return fmt.Errorf("it is %s", state)
		}
		return m.Online()
	})
}

// PowerOff shuts the machine down, and waits until it is off.
func (m *Machine) PowerOff() {
	m.t().Helper()
	m.shutDown("poweroff")
}

// Reboot runs `systemctl reboot`, and then is Boot.
func (m *Machine) Reboot() {
	m.t().Helper()
	m.shutDown("reboot")
	m.Boot()
}

func (m *Machine) shutDown(verb string) {
	m.t().Helper()
	m.lab.Logf("%s: %s", m.Name, verb)
	_, _ = m.Try("systemctl " + verb) // the shutdown may end the command
	m.awaitOff()
}

// CutPower takes the link and all processes away in the same moment. It does nothing if the machine is off.
func (m *Machine) CutPower() {
	m.t().Helper()
	if b := m.running(); b != nil {
		if m.t().Context().Err() == nil { // not the end of the test
			m.lab.Logf("%s: power cut", m.Name)
		}
		_ = m.Port.Unplug() // first, so that no dying process says goodbye; the cable may be gone
		m.must(b.kill())
	}
	m.awaitOff()
}

func (m *Machine) awaitOff() {
	m.t().Helper()
	if b := m.boot.Load(); b != nil {
		select {
		case <-b.off:
		case <-time.After(Patience):
			m.t().Fatalf("%s does not shut down", m.Name)
		}
	}
}
