package site

import (
	"context"
	"errors"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
)

// earshot is a cluster whose agents have the lab's configs.
type earshot struct{ site *Site }

func (e earshot) setUp(context.Context) error { return e.site.StartAll() }

func (e earshot) whole(ctx context.Context) error {
	if err := e.site.AllReport(ctx, e.even); err != nil {
		return err
	}
	isFenced := slices.Contains(e.site.Init, "active=one") && !slices.Contains(e.site.Init, "quorum_loss=survive")
	if len(e.site.Nodes) == 2 && !isFenced {
		return lab.Armed(ctx, e.site.Nodes)
	}
	return nil
}

// even is lab.Even, but a witness has a vote in place of a share.
func (e earshot) even(s api.Status, names ...string) error {
	if e.site.Witness && slices.ContainsFunc(s.Nodes, func(n api.NodeStatus) bool { return !n.Voter }) {
		return errors.New("not all nodes vote")
	}
	return lab.Even(s, names[:len(e.site.Serving())]...)
}

func (e earshot) leader(ctx context.Context) (*lab.Node, error) {
	s, err := e.site.Nodes[0].API.StatusWithoutFlows(ctx)
	leader := e.site.Node(s.Cluster.Leader)
	if leader == nil {
		return nil, errors.Join(errors.New("no leader"), err)
	}
	return leader, nil
}

func (earshot) Restart(n *lab.Node, typo bool) error {
	return errors.Join(setTypo(n.ConfigFile(), typo), n.Stop(), n.StartAgent("--config", n.ConfigFile()))
}

func setTypo(config string, typo bool) error {
	const line = "wieght: 2\n"
	return editFile(config, func(text string) string {
		if typo {
			return text + line
		}
		return strings.ReplaceAll(text, line, "")
	})
}

func editFile(path string, edit func(string) string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	return os.WriteFile(path, []byte(edit(string(text))), 0o644)
}

func (e earshot) Drain(ctx context.Context, n *lab.Node) error {
	if _, err := n.Command("out"); err != nil {
		return err
	}
	return lab.Poll(ctx, SettleLimit, func() error {
		s, err := n.API.StatusWithoutFlows(ctx)
		if err != nil {
			return err
		}
		return lab.Whole(s, e.site.Names(n)...)
	})
}

func (earshot) Pids(n *lab.Node) []int {
	if !n.Running() {
		return nil
	}
	return []int{n.Agent().Pid()}
}

func (earshot) Start(n *lab.Node) error                 { return n.Start() }
func (earshot) ShutDown(n *lab.Node) error              { return n.ShutDown() }
func (earshot) Signal(n *lab.Node, s unix.Signal) error { return n.Agent().Signal(s) }
func (earshot) Kill(n *lab.Node) error                  { return n.Kill() }
func (earshot) forget(n *lab.Node) error                { return n.Flush() }
