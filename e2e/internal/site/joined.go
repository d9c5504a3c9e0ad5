package site

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
)

// joinedConfig is the file that init and join write, below a node's directory.
const joinedConfig = "etc/earshot/earshot.yaml"

// joined is a cluster from init and join, so it has the settings that a new user gets.
type joined struct{ earshot }

func (e joined) setUp(ctx context.Context) error {
	args := append([]string{"init", e.site.Address.String()}, e.site.Init...)
	if err := Each(e.site.Nodes, (*lab.Node).Refresh); err != nil {
		return err
	}
	if err := e.enrol(ctx, e.site.Nodes[0], args); err != nil {
		return err
	}
	for _, n := range e.site.Nodes[1:] {
		if e.site.BeforeJoin != nil {
			if err := e.site.BeforeJoin(ctx, e.site, n); err != nil {
				return err
			}
		}
		code, err := e.site.Nodes[0].Command("invite", "-q")
		if err != nil {
			return err
		}
		join := strings.Fields("join " + code)
		if !slices.Contains(e.site.Serving(), n) {
			join = append(join, "--witness")
		}
		if err := e.enrol(ctx, n, join); err != nil {
			return err
		}
	}
	return nil
}

// enrol types init or join. The lab starts the agent, because it has to stop and kill it later.
func (e joined) enrol(ctx context.Context, n *lab.Node, args []string) error {
	r, err := n.Type(append(args, "--no-start")...)
	if err != nil {
		return err
	}
	if r.Code != 0 {
		return fmt.Errorf("earshot %s on %s: %s%s", args[0], n.Name, r.Stdout, r.Stderr)
	}
	more := "socket: " + n.Path("sock") + "\n" + e.site.Config                                 // the socket is where Node.Command looks
	n.Env = []string{"NOTIFY_SOCKET=", "PATH=" + n.Path("bin") + ":/run:" + os.Getenv("PATH")} // the stand-ins for systemctl
	addMore := func(text string) string { return text + more }
	if err := errors.Join(EditConfig(n, addMore), e.Start(n)); err != nil {
		return err
	}
	return lab.Poll(ctx, SettleLimit, func() error { // as the commands would
		s, err := n.API.StatusWithoutFlows(ctx)
		takesPart := func(o api.NodeStatus) bool { return o.Name == n.Name && (o.LeaseMS > 0 || o.Role == api.RoleWitness) }
		lacksEntry := func(v api.ServiceStatus) bool { return v.MACMode == "unicast" && v.Entry == "" }
		if len(s.Services) == 0 || !slices.ContainsFunc(s.Nodes, takesPart) || slices.ContainsFunc(s.Services, lacksEntry) {
			return errors.Join(fmt.Errorf("%s does not serve", n.Name), err)
		}
		return nil
	})
}

// ErrEnded is the error for an agent that its unit would not start again.
var ErrEnded = errors.New("has ended")

// revive does what the unit does: an agent may exit on purpose. A panic has status 2, and so is not hidden.
func (e joined) revive(ctx context.Context, n *lab.Node) error {
	if n.Running() {
		return nil
	}
	if status, err := n.Agent().Wait(ctx); err != nil || status == 2 {
		return errors.Join(fmt.Errorf("the agent of %s %w with status %d", n.Name, ErrEnded, status), err)
	}
	return e.Start(n)
}

// Revive starts the agents of init and join again that have ended by themselves.
func (s *Site) Revive(ctx context.Context) error {
	const killed = 128 + int(unix.SIGKILL)
	return Each(s.Nodes, func(n *lab.Node) error {
		if s.off[n] || n.Running() {
			return nil
		}
		if status, _ := n.Agent().Wait(ctx); status == killed { // revive reports an error
			return nil
		}
		return joined{earshot{s}}.revive(ctx, n)
	})
}

// EditConfig changes the file that init or join has written.
func EditConfig(n *lab.Node, edit func(string) string) error {
	return editFile(n.Path(joinedConfig), edit)
}

// WipeData deletes the data of an agent from init or join.
func WipeData(n *lab.Node) error { return os.RemoveAll(n.Path("var-lib/earshot")) }

// whole helps as systemd and an operator would.
func (e joined) whole(ctx context.Context) error {
	if err := Each(e.site.Nodes, func(n *lab.Node) error { return e.revive(ctx, n) }); err != nil {
		return err
	}
	if err := Each(e.site.Nodes, func(n *lab.Node) error { return bringIn(ctx, n) }); err != nil {
		return err
	}
	return e.earshot.whole(ctx)
}

// bringIn fails if a node is out or on probation, and ends that. The probation would grow with each fault.
func bringIn(ctx context.Context, n *lab.Node) error {
	s, err := n.API.StatusWithoutFlows(ctx)
	if err != nil || !s.Cluster.Quorum || !keptOut(s, n.Name) {
		return err
	}
	_, err = n.Command("in")
	return errors.Join(fmt.Errorf("%s is out or on probation", n.Name), err)
}

// keptOut reports whether a living node is out, or on probation for any service.
func keptOut(s api.Status, name string) bool {
	i := slices.IndexFunc(s.Nodes, func(n api.NodeStatus) bool { return n.Name == name })
	if i < 0 || !s.Nodes[i].Alive {
		return false
	}
	for _, v := range s.Services {
		if slices.ContainsFunc(v.Nodes, func(n api.ShareStatus) bool { return n.Name == name && n.HeldMS > 0 }) {
			return true
		}
	}
	return s.Nodes[i].State != api.StateIn || s.Nodes[i].HeldMS > 0
}

func (e joined) Restart(n *lab.Node, typo bool) error {
	return errors.Join(setTypo(n.Path(joinedConfig), typo), n.Stop(), e.Start(n))
}

func (joined) Start(n *lab.Node) error {
	var args []string
	if help, err := n.Type("agent", "--help"); err == nil && strings.Contains(help.Stdout, "--last-good") { // as its unit has it
		args = []string{"--last-good"}
	}
	if err := n.StartAgent(args...); err != nil {
		return err
	}
	// The socket may lie in the node's own /run.
	n.API = api.NewClient(fmt.Sprintf("/proc/%d/root%s", n.Agent().Pid(), n.Path("sock")))
	return nil
}
