package fault

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
)

// Pause stops a machine's processes and loses its frames, as a snapshot does. Its kernel's clock goes on.
func Pause() Fault {
	stop := onEach(
		func(_ context.Context, s *site.Site, n *lab.Node) error { return s.Signal(n, unix.SIGSTOP) },
		func(_ context.Context, s *site.Site, n *lab.Node) error { return s.Signal(n, unix.SIGCONT) })
	return both(stop, cutting((*lab.Lab).CutOffClients))
}

// TwoPauses pauses machines twice, as a snapshot does when it is made and when it is removed. It returns after the second.
func TwoPauses(each, between time.Duration) Fault {
	pause := func(ctx context.Context, s *site.Site, nodes []*lab.Node) error {
		end, err := Pause()(ctx, s, nodes...)
		return errors.Join(err, lab.Wait(ctx, each), end())
	}
	return func(ctx context.Context, s *site.Site, nodes ...*lab.Node) (End, error) {
		return nothingToRepair, errors.Join(pause(ctx, s, nodes), lab.Wait(ctx, between), pause(ctx, s, nodes))
	}
}

// PowerLoss switches machines off. They boot at its end.
func PowerLoss(_ context.Context, s *site.Site, nodes ...*lab.Node) (End, error) {
	return func() error { return site.Each(nodes, s.PowerOn) }, s.PowerOff(nodes...)
}

// ShutDown is PowerLoss after an orderly shutdown.
func ShutDown(_ context.Context, s *site.Site, nodes ...*lab.Node) (End, error) {
	return func() error { return site.Each(nodes, s.PowerOn) }, s.ShutDown(nodes...)
}

// LostDisk is a PowerLoss after which the agent's data is gone. Its config lists all nodes, as the manual asks.
func LostDisk() Fault {
	return returnsEmpty(`peers`, func(s *site.Site, _ *lab.Node) string {
		var peers []string
		for _, n := range s.Nodes {
			peers = append(peers, strconv.Quote(n.Address()))
		}
		return fmt.Sprintf("peers: [%s]\n", strings.Join(peers, ", "))
	})
}

// Reinstall is a LostDisk with the config of a first node that was set up by hand: it lists only itself, may form a
// cluster, and has services. These are one line of YAML.
func Reinstall(services string) Fault {
	return returnsEmpty(`peers|form|services`, func(_ *site.Site, n *lab.Node) string {
		return fmt.Sprintf("peers: [%q]\nservices: %s\n", n.Address(), services)
	})
}

// returnsEmpty wipes the data of a node that is off, and replaces some keys of its config. The cluster key stays.
func returnsEmpty(keys string, replacement func(*site.Site, *lab.Node) string) Fault {
	replaced := regexp.MustCompile(`(?m)^(` + keys + `):.*\n( .*\n)*`)
	return both(PowerLoss, once(func(_ context.Context, s *site.Site, n *lab.Node) error {
		edit := func(config string) string { return replaced.ReplaceAllString(config, "") + replacement(s, n) }
		return errors.Join(site.WipeData(n), site.EditConfig(n, edit))
	}))
}

// Stall stops an agent, as swap does. Kernel and server go on.
func Stall() Fault {
	return onEach(
		func(_ context.Context, s *site.Site, n *lab.Node) error { return s.Agents.Signal(n, unix.SIGSTOP) },
		func(_ context.Context, s *site.Site, n *lab.Node) error { return s.Agents.Signal(n, unix.SIGCONT) })
}

// KillAgent leaves the kernel alone with its clients. All agents stop first, so that none sees another one die.
func KillAgent() Fault {
	return both(Stall(), onEach(
		func(_ context.Context, s *site.Site, n *lab.Node) error { return s.Agents.Kill(n) },
		func(_ context.Context, s *site.Site, n *lab.Node) error { return s.Agents.Start(n) }))
}

// RestartAgent is routine work.
func RestartAgent() Fault {
	return once(func(_ context.Context, s *site.Site, n *lab.Node) error { return s.Agents.Restart(n, false) })
}

// BadConfig restarts an agent with a typo, and again when somebody has found it.
func BadConfig() Fault {
	return onEach(
		func(_ context.Context, s *site.Site, n *lab.Node) error { return s.Agents.Restart(n, true) },
		func(_ context.Context, s *site.Site, n *lab.Node) error { return s.Agents.Restart(n, false) })
}

// Server troubles a node's servers.
func Server(t site.Trouble) Fault {
	return onEach(
		func(_ context.Context, s *site.Site, n *lab.Node) error { return s.SetTrouble(n, t) },
		func(_ context.Context, s *site.Site, n *lab.Node) error { return s.SetTrouble(n, site.Trouble{}) })
}
