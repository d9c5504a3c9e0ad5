package machines

import (
	"cmp"
	"fmt"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
)

const (
	VIP     = "192.168.56.20"
	Gateway = "192.168.56.1" // an address of the first client
	Device  = "eth1"         // of each machine

	// Patience is the time limit for anything that a test waits for, on a busy host.
	Patience = 90 * time.Second

	// pause is the time between two checks of a condition. Most start processes, and the agents need the CPU.
	pause = 200 * time.Millisecond
)

// Options describe a lab.
type Options struct {
	Nodes   int
	Suite   Suite   // default Debian12
	Manager Manager // default Networkd
	DHCP    bool
	// Bare machines do not get the deb.
	Bare bool
	// Docker gives Debian 13 with docker.io, compose and the image "server", and no nginx outside it.
	// The name of such a test must contain "Docker".
	Docker bool
}

// Lab is a switch with machines and two clients.
type Lab struct {
	Suite   Suite
	Manager Manager
	DHCP    bool
	Docker  bool
	Nodes   []*Machine
	// Wire has the switch and the clients. It can lose frames between two ports.
	Wire *lab.Lab

	t *testing.T // of the running step
}

// Start boots machines and installs the deb. If the test fails, it prints their journals.
func Start(t *testing.T, o Options) *Lab {
	t.Helper()
	if o.Docker {
		o.Suite = Debian13
	}
	l := &Lab{
		Suite: cmp.Or(Suite(os.Getenv(envSuite)), o.Suite, Debian12), Manager: cmp.Or(o.Manager, Networkd), DHCP: o.DHCP,
		Wire: lab.Start(t, lab.Options{Clients: 2}), Docker: o.Docker, t: t,
	}
	if o.Docker {
		l.needDocker()
	}
	l.Logf("%d machines with %s, %s, DHCP %t", o.Nodes, l.Suite, l.Manager, l.DHCP)
	require.NoError(l.t, l.Wire.Clients[0].AddAddress(Gateway+"/24"))
	for i, c := range l.Wire.Clients {
		for _, source := range sources(i) {
			require.NoError(l.t, c.AddAddress(source.String()+"/24"))
		}
	}
	for i := range o.Nodes {
		l.Nodes = append(l.Nodes, l.newMachine(i+1))
	}
	if o.DHCP {
		l.serveDHCP()
	}
	l.Each(func(m *Machine) {
		m.Boot()
		if o.Docker {
			m.importServer()
		}
		if !o.Bare {
			m.Install(Deb())
			m.replaceProgram()
		}
	})
	return l
}

// Logf logs with the time of day, as the journals have it.
func (l *Lab) Logf(format string, args ...any) {
	l.t.Helper()
	l.t.Log(clock(time.Now()), fmt.Sprintf(format, args...))
}

func clock(t time.Time) string { return t.UTC().Format("15:04:05.000") }

// Each calls f for all machines at the same time, and waits.
func (l *Lab) Each(f func(*Machine)) {
	l.t.Helper()
	var all sync.WaitGroup
	var returned atomic.Int32
	for _, m := range l.Nodes {
		all.Go(func() {
			f(m)
			returned.Add(1)
		})
	}
	all.Wait()
	if int(returned.Load()) < len(l.Nodes) {
		l.t.FailNow() // one has called Fatal, which ends only its goroutine
	}
}

// RunAll runs a command on all machines at the same time.
func (l *Lab) RunAll(command string) {
	l.t.Helper()
	l.Each(func(m *Machine) { m.Run(command) })
}

// Step runs a subtest on this lab. After a step that ended with Fatal, the lab's state is unknown, so the
// test ends, too.
func (l *Lab) Step(name string, f func(t *testing.T)) {
	whole := l.t
	whole.Helper()
	aborted := false
	whole.Run(name, func(t *testing.T) {
		l.t, aborted = t, true
		f(t)
		aborted = false
	})
	if l.t = whole; aborted {
		whole.FailNow()
	}
}

// Eventually ends the test unless cond returns nil within Patience.
func (l *Lab) Eventually(what string, cond func() error) {
	l.t.Helper()
	for deadline := time.Now().Add(Patience); ; <-time.After(pause) {
		err := cond()
		if err == nil {
			return
		}
		if time.Now().After(deadline) {
			l.t.Fatalf("%s not within %v: %s: %v", clock(time.Now()), Patience, what, err)
		}
	}
}

// Lasts lets time pass, where that is part of the case: a switch is off for 10 s.
func (l *Lab) Lasts(d time.Duration) { <-time.After(d) }
