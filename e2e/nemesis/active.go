package main

import (
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/lease"
	"earshot/e2e/internal/writers"
	"earshot/e2e/lab"
)

// With -one, the cluster also has a service with one active node, and the hook on_role.

// writer is that service. Its name comes last, so the others keep their places in the status.
const writer = "writer"

var writerAt = netip.AddrPortFrom(netip.AddrFrom4([4]byte{192, 168, 56, 21}), 7100)

func writerService() lab.Service {
	return lab.Service{Address: writerAt.Addr().String() + "/24", Interface: "eth1", Active: "one", RoleBy: "none", Ports: []string{fmt.Sprint(writerAt.Port())}}
}

// oneActive is what a campaign knows of that service.
type oneActive struct {
	watch *writers.Watch
	roles string // the file in which the hooks note when a server starts, and when it has stopped

	answers, turns, resets, plannedStarts int
}

// setRoleHooks has each hook take a moment to stop its server.
func (o *oneActive) setRoleHooks(l *lab.Lab) error {
	o.roles = l.Nodes[0].Path("roles")
	script := `test $EARSHOT_ROLE = active || sleep 0.03; echo $EARSHOT_SELF $EARSHOT_ROLE >>` + o.roles
	for _, n := range l.Nodes {
		n.Config.Hooks = map[string]string{"on_role": "sh " + o.roles + ".sh"}
	}
	return errors.Join(os.WriteFile(o.roles+".sh", []byte(script), 0o644), os.WriteFile(o.roles, nil, 0o644))
}

// findLate stops the clients, and returns an error if a node has served after another one (I8).
func (o *oneActive) findLate() error {
	answers := o.watch.Stop()
	o.answers, o.turns = o.answers+len(answers), o.turns+max(len(answers.Turns())-1, 0)
	if len(answers) == 0 {
		return errors.New("no node has served " + writer)
	}
	if late := answers.Late(); len(late) > 0 {
		return fmt.Errorf("%w: two writers, %d times; first: %v", errViolation, len(late), late[0])
	}
	return nil
}

func (o *oneActive) summarize(out io.Writer) {
	fmt.Fprintf(out, "%s: %d answers, %d changes of the active node, %d resets, %d starts in planned moves\n",
		writer, o.answers, o.turns, o.resets, o.plannedStarts)
}

// activeFaults are aimed at the active node.
func activeFaults() []faultKind {
	return []faultKind{
		{name: "active node loses power", weight: 4, inject: onActive((*injection).powerLoss)},
		{name: "active node is isolated", weight: 4, inject: onActive((*injection).isolate)},
		{name: "active node is paused", weight: 4, inject: onActive((*injection).pauseNode)},
		{name: "active node is killed", weight: 3, inject: onActive((*injection).kill)},
		{name: "active node restarts", weight: 3, byHand: true, inject: inOrder(onActive((*injection).cleanRestart))},
		{name: "active node goes out", weight: 4, byHand: true, inject: inOrder(onActive((*injection).outAndIn))},
		{name: "active role moves", weight: 6, byHand: true, inject: inOrder((*injection).moveRole)},
	}
}

func onActive(inject func(*injection, *lab.Node) error) func(*injection) error {
	return func(a *injection) error {
		var active *lab.Node
		err := lab.Poll(a.ctx, wholeLimit, func() error {
			s, err := a.status(a.ctx, a.Nodes[0])
			if err != nil {
				return err
			}
			if active = a.Node(s.Services[len(s.Services)-1].ActiveNode); active == nil {
				return errors.New("no node is active")
			}
			return nil
		})
		if err != nil {
			return err
		}
		a.note("%s", active.Name)
		a.disturb(active)
		return inject(a, active)
	}
}

// moveRole makes each node the active one, often before the last move has ended.
func (a *injection) moveRole() error {
	a.disturb(a.Nodes...)
	for _, n := range append(a.shuffled(), &lab.Node{Namespace: &lab.Namespace{}}) { // the last one unpins
		a.note("%s", n.Name)
		err := a.Nodes[0].API.Move(a.ctx, api.MoveRequest{Service: writer, Buckets: "0", Node: n.Name})
		if err := errors.Join(err, a.wait(a.randomTime(time.Millisecond, 800*time.Millisecond))); err != nil {
			return err
		}
	}
	return nil
}

// inOrder demands of a planned change that no server starts before the last one has stopped (rule R4).
func inOrder(change func(*injection) error) func(*injection) error {
	return func(a *injection) error {
		losses := func() (n int) {
			for _, node := range a.Nodes {
				n += strings.Count(node.Log(), lease.LogLost)
			}
			return n
		}
		if err := a.awaitOneServer(); err != nil {
			return err
		}
		before, _ := os.ReadFile(a.one.roles) // awaitOneServer has read it
		lost := losses()
		if err := errors.Join(change(a), a.awaitWhole(a.ctx), a.awaitOneServer()); err != nil {
			return err
		}
		if losses() > lost {
			a.note("(a lease was lost, so it was not planned)")
			return nil
		}
		text, err := os.ReadFile(a.one.roles)
		running := serversAfter(map[string]bool{}, string(before))
		for line := range strings.Lines(string(text[len(before):])) {
			if strings.Contains(line, api.RoleActive) {
				a.one.plannedStarts++
			}
			if len(serversAfter(running, line)) > 1 {
				a.broken = append(a.broken, fmt.Errorf("%w: two servers run in a planned move:\n%s", errViolation, text[len(before):]))
				break
			}
		}
		return err
	}
}

// awaitOneServer waits until the hooks have left one server running.
func (a *injection) awaitOneServer() error {
	return lab.Poll(a.ctx, wholeLimit, func() error {
		text, err := os.ReadFile(a.one.roles)
		if running := serversAfter(map[string]bool{}, string(text)); err == nil && len(running) != 1 {
			err = fmt.Errorf("%w: at rest, the hooks have left these servers running: %v", errViolation, running)
		}
		return err
	})
}

// serversAfter enters lines of the hooks into a set of the nodes whose servers run.
func serversAfter(running map[string]bool, lines string) map[string]bool {
	for line := range strings.Lines(lines) {
		node, role, _ := strings.Cut(strings.TrimSpace(line), " ")
		if running[node] = true; role != api.RoleActive {
			delete(running, node)
		}
	}
	return running
}
