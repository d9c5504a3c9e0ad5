package lab

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"runtime"
	"sync"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// ErrClosed is the error of a closed namespace.
var ErrClosed = errors.New("namespace closed")

// Namespace is one host of the lab: a network namespace without a name. A thread and a file
// descriptor of this process keep it alive.
type Namespace struct {
	Name string

	owner owner       // if it belongs to a user namespace
	netns *os.File    // the network namespace
	calls chan func() // run by the namespace's own thread
	quit  chan struct{}

	mu        sync.Mutex
	processes map[*Process]bool // running ones
	closed    bool
}

// NewNamespace creates a namespace whose loopback is up.
func NewNamespace(name string) (*Namespace, error) { return newNamespace(name, owner{}) }

func newNamespace(name string, o owner) (*Namespace, error) {
	n := &Namespace{Name: name, owner: o, calls: make(chan func()), quit: make(chan struct{}), processes: map[*Process]bool{}}
	made := make(chan error)
	go n.runThread(made, make(chan struct{}))
	if err := <-made; err != nil {
		return nil, fmt.Errorf("make namespace %s: %w", name, err)
	}
	if err := n.Do(loopbackUp); err != nil {
		n.Close()
		return nil, fmt.Errorf("make namespace %s: %w", name, err)
	}
	return n, nil
}

// runThread is the namespace's own thread. It ends with its goroutine, because it is never
// unlocked, and then the processes that it started end, too (Pdeathsig). It cannot be the main
// thread, because Go never ends that one.
func (n *Namespace) runThread(made chan<- error, locked chan<- struct{}) {
	runtime.LockOSThread()
	close(locked)
	if unix.Gettid() == unix.Getpid() {
		another := make(chan struct{})
		go n.runThread(made, another)
		<-another // until then this thread is busy, so the other goroutine gets another one
		runtime.UnlockOSThread()
		return
	}
	if err := n.unshare(); err != nil {
		made <- err
		return
	}
	made <- nil
	for {
		select {
		case call := <-n.calls:
			call()
		case <-n.quit:
			return
		}
	}
}

// unshare moves the calling thread into new namespaces.
func (n *Namespace) unshare() error {
	if err := unix.Unshare(unix.CLONE_NEWNET | unix.CLONE_NEWNS); err != nil {
		return fmt.Errorf("unshare: %w", err)
	}
	if n.owner.net != nil {
		if err := unix.Setns(int(n.owner.net.Fd()), unix.CLONE_NEWNET); err != nil {
			return fmt.Errorf("enter the network of a user namespace: %w", err)
		}
	}
	// Later mounts outside are visible here, but not the other way round.
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_SLAVE, ""); err != nil {
		return fmt.Errorf("make mounts slaves: %w", err)
	}
	// /sys/class/net of this namespace. A container may forbid it.
	_ = unix.Mount("sysfs", "/sys", "sysfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, "")
	var err error
	n.netns, err = os.Open("/proc/thread-self/ns/net")
	return err
}

// onThread runs f on the namespace's own thread.
func (n *Namespace) onThread(f func() error) error {
	result := make(chan error, 1)
	select {
	case n.calls <- func() { result <- f() }:
		return <-result
	case <-n.quit:
		return fmt.Errorf("%s: %w", n.Name, ErrClosed)
	}
}

// Do runs f on a thread inside the network namespace. Several calls can run at once. Sockets that f
// creates stay inside, but goroutines that it starts run outside. To start a process, use Start.
func (n *Namespace) Do(f func() error) error {
	select {
	case <-n.quit:
		return fmt.Errorf("%s: %w", n.Name, ErrClosed)
	default:
	}
	result := make(chan error, 1)
	go func() { result <- n.runInside(f) }()
	return <-result
}

// runInside moves this thread into the namespace for f. If it cannot move back, the thread stays
// locked and ends with the goroutine.
func (n *Namespace) runInside(f func() error) error {
	runtime.LockOSThread()
	home, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return err
	}
	defer home.Close()
	if err := unix.Setns(int(n.netns.Fd()), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("enter namespace %s: %w", n.Name, err)
	}
	err = f()
	if unix.Setns(int(home.Fd()), unix.CLONE_NEWNET) == nil {
		runtime.UnlockOSThread()
	}
	return err
}

// Dial connects from inside the namespace. The address must be numeric.
func (n *Namespace) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	var conn net.Conn
	err := n.Do(func() (err error) {
		// No fallback: a second attempt would run in another goroutine, outside.
		d := net.Dialer{FallbackDelay: -1}
		conn, err = d.DialContext(ctx, network, address)
		return err
	})
	return conn, err
}

// Listen listens inside the namespace. The address must be numeric.
func (n *Namespace) Listen(network, address string) (net.Listener, error) {
	var ln net.Listener
	err := n.Do(func() (err error) {
		ln, err = net.Listen(network, address)
		return err
	})
	return ln, err
}

// ListenPacket opens a datagram socket inside the namespace. The address must be numeric.
func (n *Namespace) ListenPacket(network, address string) (net.PacketConn, error) {
	var conn net.PacketConn
	err := n.Do(func() (err error) {
		conn, err = net.ListenPacket(network, address)
		return err
	})
	return conn, err
}

// addProcess notes a process that Close has to kill. It returns false if the namespace is closed
// already.
func (n *Namespace) addProcess(p *Process) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	if !n.closed {
		n.processes[p] = true
	}
	return !n.closed
}

func (n *Namespace) removeProcess(p *Process) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.processes, p)
}

// Close kills the processes of the namespace. Then the kernel removes the namespace and its links.
func (n *Namespace) Close() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.closed {
		return
	}
	n.closed = true
	for p := range n.processes {
		_ = p.cmd.Process.Kill() // fails only if it has ended
	}
	close(n.quit)
	n.netns.Close()
	n.owner.close()
}

func loopbackUp() error {
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return fmt.Errorf("find lo: %w", err)
	}
	return netlink.LinkSetUp(lo)
}

// Sysctl writes a kernel setting of the namespace. The path is below /proc/sys, as in
// "net/ipv4/conf/eth1/arp_announce".
func (n *Namespace) Sysctl(path, value string) error {
	return n.Do(func() error {
		return os.WriteFile("/proc/sys/"+path, []byte(value), 0)
	})
}

// Fd is the file descriptor of the namespace, for moving links into it. It is valid until Close.
func (n *Namespace) Fd() int { return int(n.netns.Fd()) }
