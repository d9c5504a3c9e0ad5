package site

import (
	"errors"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

// A Trouble is what is wrong with a node's servers. It outlasts their restart and the node's boot.
type Trouble struct {
	Dead       bool // they do not start
	Hung       bool
	OnLoopback bool // they listen only at 127.0.0.1
	Defect     load.Defect
	// SideIsDead: the process of Options.Beside does not start. No other trouble reaches that process.
	SideIsDead bool
}

// server is the process with a node's servers. A hook and a fault may change it at the same time.
type server struct {
	host    *lab.Namespace
	service load.Service
	side    *server // may be nil

	mu      sync.Mutex
	wanted  bool
	trouble Trouble
	running *load.Server
}

// RunServers starts or stops a node's servers.
func (s *Site) RunServers(n *lab.Node, run bool) error {
	v := s.servers[n]
	v.mu.Lock()
	defer v.mu.Unlock()
	v.wanted = run
	return v.change(v.trouble)
}

// SetTrouble replaces what is wrong with a node's servers.
func (s *Site) SetTrouble(n *lab.Node, t Trouble) error {
	v := s.servers[n]
	v.mu.Lock()
	defer v.mu.Unlock()
	return v.change(t)
}

func (v *server) change(next Trouble) error {
	if v.side == nil {
		return v.changeOwn(next)
	}
	v.side.wanted = v.wanted
	return errors.Join(v.changeOwn(next), v.side.changeOwn(Trouble{Dead: next.SideIsDead}))
}

func (v *server) changeOwn(next Trouble) (err error) {
	last := v.trouble
	v.trouble = next
	runs := v.wanted && !next.Dead
	if v.running != nil && (!runs || next.OnLoopback != last.OnLoopback) {
		err = v.running.Close()
		v.running = nil
	}
	if err != nil || !runs {
		return err
	}
	if v.running == nil {
		return v.start()
	}
	if next.Hung != last.Hung {
		err = v.running.Signal(map[bool]unix.Signal{true: unix.SIGSTOP, false: unix.SIGCONT}[next.Hung])
	}
	return errors.Join(err, v.running.SetDefect(next.Defect))
}

func (v *server) start() (err error) {
	service := v.service
	service.Defect = v.trouble.Defect
	if v.trouble.OnLoopback {
		service.HTTP = onLoopback(service.HTTP)
		service.MySQL = onLoopback(service.MySQL)
		service.DNS = onLoopback(service.DNS)
	}
	v.running, err = load.Serve(v.host, service)
	if err != nil || !v.trouble.Hung {
		return err
	}
	return v.running.Signal(unix.SIGSTOP)
}

func onLoopback(addresses []string) (changed []string) {
	for _, address := range addresses {
		changed = append(changed, "127.0.0.1"+address[strings.LastIndex(address, ":"):])
	}
	return changed
}

func (v *server) signal(s unix.Signal) (err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, one := range []*server{v, v.side} {
		if one != nil && one.running != nil {
			err = errors.Join(err, one.running.Signal(s))
		}
	}
	return err
}
