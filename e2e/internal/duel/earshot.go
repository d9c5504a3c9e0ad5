package duel

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
	"earshot/hashmode"
)

// earshot is a cluster from init and join, so it has the settings that a new user gets.
type earshot struct{ *Site }

func (e earshot) setUp(ctx context.Context) error {
	args := []string{"init", e.address.String(), strconv.Itoa(port)}
	if e.options.MACMode != "" {
		args = append(args, "mac_mode="+e.options.MACMode)
	}
	if e.options.Containers {
		args = append(args, fmt.Sprintf("check=tcp://%s:%d", containerAddress, port))
	}
	if err := each(e.Nodes, (*lab.Node).Refresh); err != nil {
		return err
	}
	if err := e.enrol(ctx, e.Nodes[0], args); err != nil {
		return err
	}
	for _, n := range e.Nodes[1:] {
		code, err := e.Nodes[0].Command("invite", "-q")
		if err != nil {
			return err
		}
		if err := e.enrol(ctx, n, strings.Fields("join "+code)); err != nil {
			return err
		}
	}
	return nil
}

// enrol types init or join. The lab starts the agent, because it has to stop and kill it later.
func (e earshot) enrol(ctx context.Context, n *lab.Node, args []string) error {
	r, err := n.Type(append(args, "--no-start")...)
	if err != nil {
		return err
	}
	if r.Code != 0 {
		return fmt.Errorf("earshot %s on %s: %s%s", args[0], n.Name, r.Stdout, r.Stderr)
	}
	more := "socket: " + n.Path("sock") + "\n" // where Node.Command looks
	if e.options.XDP {
		more += "xdp: true\n"
	}
	n.Env = []string{"NOTIFY_SOCKET=", "PATH=" + n.Path("bin") + ":/run:" + os.Getenv("PATH")} // the stand-ins for systemctl
	if err := errors.Join(editConfig(n, func(text string) string { return text + more }), e.start(n)); err != nil {
		return err
	}
	return lab.Poll(ctx, settleLimit, func() error { // as the commands would
		s, err := n.API.StatusWithoutFlows(ctx)
		if len(s.Services) == 0 || !slices.ContainsFunc(s.Nodes, func(o api.NodeStatus) bool { return o.Name == n.Name && o.LeaseMS > 0 }) {
			return errors.Join(fmt.Errorf("%s does not serve", n.Name), err)
		}
		return nil
	})
}

func editConfig(n *lab.Node, edit func(string) string) error {
	path := n.Path("etc/earshot/earshot.yaml")
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return os.WriteFile(path, []byte(edit(string(text))), 0o644)
}

// revive does what the unit does: an agent may exit on purpose. A panic has status 2, and so is not hidden.
func (e earshot) revive(ctx context.Context, n *lab.Node) error {
	if n.Running() {
		return nil
	}
	if status, err := n.Agent().Wait(ctx); err != nil || status == 2 {
		return errors.Join(fmt.Errorf("the agent of %s has ended with status %d", n.Name, status), err)
	}
	return e.start(n)
}

func (e earshot) whole(ctx context.Context) error {
	if err := each(e.Nodes, func(n *lab.Node) error { return e.revive(ctx, n) }); err != nil {
		return err
	}
	for _, n := range e.Nodes {
		if err := e.takesPart(ctx, n); err != nil {
			return fmt.Errorf("%s: %w", n.Name, err)
		}
	}
	if len(e.Nodes) == 2 {
		return lab.Armed(ctx, e.Nodes)
	}
	return nil
}

// takesPart fails until a node has its lease, vote and share. It ends the probation, which grows with each disturbance.
func (e earshot) takesPart(ctx context.Context, n *lab.Node) error {
	s, err := n.API.StatusWithoutFlows(ctx)
	if err != nil {
		return err
	}
	i := slices.IndexFunc(s.Nodes, func(o api.NodeStatus) bool { return o.Name == n.Name })
	if i < 0 || !s.Cluster.Quorum || s.Cluster.Survivor != "" {
		return fmt.Errorf("it is in no quorum: %+v", s.Cluster)
	}
	self := s.Nodes[i]
	share, held := shareOf(s, n)
	switch {
	case self.Alive && (self.State != "in" || self.HeldMS > 0 || held):
		_, err := n.Command("in")
		return errors.Join(errors.New("it is out or on probation"), err)
	case !self.Alive || self.LeaseMS <= 0 || self.Restarting || !self.Voter && len(e.Nodes)%2 == 1:
		return fmt.Errorf("it is not back: %+v", self)
	case share < 0.99/float64(len(e.Nodes)):
		return fmt.Errorf("it has %.0f %% of the buckets", 100*share)
	}
	return nil
}

// shareOf is the part of the buckets in which a node answers new clients. Their former owners may still drain.
func shareOf(s api.Status, n *lab.Node) (share float64, held bool) {
	for _, v := range s.Services {
		for _, o := range v.Nodes {
			if o.Name != n.Name {
				continue
			}
			buckets := map[hashmode.Bucket]bool{}
			for _, text := range []string{o.Own, o.Inherit} {
				if set, err := hashmode.ParseSet(text, v.Buckets); err == nil {
					for b := range set.All() {
						buckets[b] = true
					}
				}
			}
			return float64(len(buckets)) / float64(v.Buckets), o.HeldMS > 0
		}
	}
	return 0, false
}

func (e earshot) victim(ctx context.Context, follower bool) (victim *lab.Node, err error) {
	err = lab.Poll(ctx, settleLimit, func() error { // a busy machine has elections of its own
		s, err := e.Nodes[0].API.StatusWithoutFlows(ctx)
		i := slices.Index(e.Nodes, e.Node(s.Cluster.Leader))
		if i < 0 {
			return errors.Join(errors.New("no leader"), err)
		}
		if victim = e.Nodes[i]; follower {
			victim = e.after(victim)
		}
		return nil
	})
	return victim, err
}

func (e earshot) restart(n *lab.Node, typo bool) error {
	const line = "wieght: 2\n"
	return errors.Join(editConfig(n, func(text string) string {
		if typo {
			return text + line
		}
		return strings.ReplaceAll(text, line, "")
	}), n.Stop(), e.start(n))
}

func (earshot) drain(ctx context.Context, n *lab.Node) error {
	if _, err := n.Command("out"); err != nil {
		return err
	}
	return lab.Poll(ctx, settleLimit, func() error {
		s, err := n.API.StatusWithoutFlows(ctx)
		if share, _ := shareOf(s, n); share > 0 {
			return fmt.Errorf("%s is out, and still has buckets", n.Name)
		}
		return err
	})
}

// shutDown drops the open connections, for which the agent would wait in vain.
func (earshot) shutDown(n *lab.Node) error {
	_, err := n.Command("out", "--now")
	return errors.Join(err, n.ShutDown())
}

func (earshot) start(n *lab.Node) error {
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

func (earshot) signal(n *lab.Node, s unix.Signal) error { return n.Agent().Signal(s) }
func (earshot) kill(n *lab.Node) error                  { return n.Kill() }
func (earshot) forget(n *lab.Node) error                { return n.Flush() }
