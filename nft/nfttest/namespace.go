// Package nfttest gives tests network namespaces of their own, and the means to send any frame into
// them. It needs root, unless the kernel takes Earshot's rules in a user namespace.
package nfttest

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"syscall"
	"testing"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"github.com/stretchr/testify/require"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"earshot/internal/devtools/testenv"
	"earshot/nft/conn"
)

// inside is set in the process that Main started.
const inside = "NFTTEST_INSIDE"

// Main runs the tests of a package in network and mount namespaces of their own, so that no setting
// and no mount of a test reaches the machine, or the tests of another package. Without root, they get
// a user namespace, too, and are skipped if that is not enough. Call it from TestMain: os.Exit(nfttest.Main(m)).
func Main(m *testing.M) int {
	if os.Getenv(inside) != "" {
		return runInside(m)
	}
	runtime.LockOSThread() // the kernel kills the tests when this thread ends
	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), inside+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS,
		Pdeathsig:  syscall.SIGKILL,
	}
	if os.Geteuid() != 0 {
		cmd.SysProcAttr.Cloneflags |= syscall.CLONE_NEWUSER
		cmd.SysProcAttr.UidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getuid(), Size: 1}}
		cmd.SysProcAttr.GidMappings = []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getgid(), Size: 1}}
	}
	err := cmd.Run()
	var exit *exec.ExitError
	switch {
	case errors.As(err, &exit):
		return exit.ExitCode()
	case err != nil:
		return testenv.SkipPackage(fmt.Sprintf("they need root: cannot make network namespaces: %v", err))
	}
	return 0
}

// defaultParallel is how many tests run at once, unless -parallel says otherwise. They mostly wait for the
// kernel, so that is more than the CPUs of a small machine.
const defaultParallel = "6"

func runInside(m *testing.M) int {
	err := prepareInside()
	switch {
	case errors.Is(err, os.ErrPermission):
		return testenv.SkipPackage("they need root outside of a user namespace: this kernel refuses Earshot's rules inside one")
	case err != nil:
		fmt.Fprintln(os.Stderr, "prepare the namespaces of the tests:", err)
		return 1
	}
	if err := flag.Set("test.parallel", defaultParallel); err != nil { // m.Run parses the command line later
		panic(err)
	}
	return m.Run()
}

func prepareInside() error {
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return err
	}
	return tryPayloadWrite()
}

// tryPayloadWrite loads a rule that writes into a packet, which is what recent kernels refuse in a user
// namespace. It does not use the code under test.
func tryPayloadWrite() error {
	c, err := nftables.New()
	if err != nil {
		return err
	}
	if _, err := c.ListTables(); err != nil {
		return fmt.Errorf("ask nf_tables: %w", err)
	}
	table := c.AddTable(&nftables.Table{Name: "nfttest", Family: nftables.TableFamilyINet})
	c.AddRule(&nftables.Rule{Table: table, Chain: c.AddChain(&nftables.Chain{Name: "test", Table: table}), Exprs: []expr.Any{
		&expr.Immediate{Register: 1, Data: []byte{0, 0}},
		&expr.Payload{OperationType: expr.PayloadWrite, SourceRegister: 1, Base: expr.PayloadBaseTransportHeader, Offset: 26, Len: 2},
	}})
	c.DelTable(table)
	return c.Flush()
}

// A Namespace is a network namespace that lives as long as the test.
type Namespace struct {
	t      testing.TB
	Handle netns.NsHandle
}

// New makes a namespace with its loopback up.
func New(t testing.TB) *Namespace {
	t.Helper()
	n := &Namespace{t: t}
	onThread(t, func() error {
		before, err := netns.Get()
		if err != nil {
			return err
		}
		defer before.Close()
		n.Handle, err = netns.New()
		if err != nil {
			return err
		}
		// Link-local addresses are usable at once, too.
		err = os.WriteFile("/proc/sys/net/ipv6/conf/default/accept_dad", []byte("0"), 0)
		return errors.Join(err, up("lo"), netns.Set(before))
	})
	t.Cleanup(func() { n.Handle.Close() })
	return n
}

func up(name string) error {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return err
	}
	return netlink.LinkSetUp(link)
}

// onThread runs f on a locked thread. After an error the test fails, and the thread is not used again.
func onThread(t testing.TB, f func() error) {
	t.Helper()
	runtime.LockOSThread()
	require.NoError(t, f())
	runtime.UnlockOSThread()
}

// Do runs f on a thread that is in the namespace.
func (n *Namespace) Do(f func()) {
	n.t.Helper()
	onThread(n.t, func() error {
		before, err := netns.Get()
		if err != nil {
			return err
		}
		defer before.Close()
		if err := netns.Set(n.Handle); err != nil {
			return err
		}
		defer func() {
			if err := netns.Set(before); err != nil {
				panic(err) // the thread is in the wrong namespace
			}
		}()
		f()
		return nil
	})
}

// Net reads a file of /proc/net as the namespace has it.
func (n *Namespace) Net(file string) (text string) {
	n.t.Helper()
	n.Do(func() {
		b, err := os.ReadFile("/proc/thread-self/net/" + file)
		require.NoError(n.t, err)
		text = string(b)
	})
	return text
}

// Conn opens the namespace as the product does, for as long as the test.
func (n *Namespace) Conn() (ns *conn.Namespace) {
	n.t.Helper()
	n.Do(func() {
		var err error
		ns, err = conn.CurrentNamespace()
		require.NoError(n.t, err)
	})
	n.t.Cleanup(func() { require.NoError(n.t, ns.Close()) })
	return ns
}

// Veth connects two namespaces by a pair of interfaces, and sets both up.
func Veth(a *Namespace, nameA string, b *Namespace, nameB string) {
	a.t.Helper()
	a.Do(func() {
		require.NoError(a.t, netlink.LinkAdd(&netlink.Veth{
			Name: nameA, PeerName: nameB, PeerNamespace: netlink.NsFd(b.Handle),
		}))
		require.NoError(a.t, up(nameA))
	})
	b.Do(func() { require.NoError(a.t, up(nameB)) })
}

// Address gives an interface an address, such as 192.168.56.11/24.
func (n *Namespace) Address(ifname, cidr string) {
	n.t.Helper()
	n.Do(func() {
		addr, err := netlink.ParseAddr(cidr)
		require.NoError(n.t, err)
		link, err := netlink.LinkByName(ifname)
		require.NoError(n.t, err)
		if addr.IP.To4() == nil {
			addr.Flags = unix.IFA_F_NODAD // usable at once
		}
		require.NoError(n.t, netlink.AddrAdd(link, addr))
	})
}

// Pin keeps the calling goroutine on one processor, so that its frames keep their order on a veth
// pair. It returns a function that undoes this.
func Pin(t testing.TB) func() {
	t.Helper()
	runtime.LockOSThread()
	var before, one unix.CPUSet
	require.NoError(t, unix.SchedGetaffinity(0, &before))
	for cpu := range len(before) * 64 {
		if before.IsSet(cpu) {
			one.Set(cpu)
			break
		}
	}
	require.NoError(t, unix.SchedSetaffinity(0, &one))
	return func() {
		require.NoError(t, unix.SchedSetaffinity(0, &before))
		runtime.UnlockOSThread()
	}
}
