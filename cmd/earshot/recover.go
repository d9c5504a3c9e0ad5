package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/coordinator"
	"earshot/coordinator/protocol"
	"earshot/internal/text/words"
	"earshot/raftstore"
	"earshot/raftstore/cluster"
)

func (a *app) recoverCommand() *cobra.Command {
	var file string
	var yes bool
	var drop []string
	cmd := &cobra.Command{
		Use:   "recover",
		Short: "Change a cluster whose voters are gone for good",
		Long: `Make this node the only voter, so that a cluster whose nodes are gone for good can be changed
again. It is not for a power cut or a network fault: if the nodes can return, start them or
wait. Meanwhile any node that is left serves the services with quorum_loss: last_node. One
that is out does so after "earshot in", which needs no quorum for that.

Stop the agent on every node that is left, and run the command on each. It shows the term
and index of that node's log, and asks. Confirm on one node only: the one with the highest
term, and among those the highest index. Start its agent first, and then the others.
Nodes that return later rejoin by themselves.`,
		Args: byUse,
	}
	a.configFlag(cmd, &file)
	yesFlag(cmd, &yes)
	cmd.Flags().StringSliceVar(&drop, "drop-service", nil, "remove this `service`, if its definition keeps the agents from starting")
	cmd.RunE = a.does(func(*cobra.Command, []string) error {
		cfg, err := config.Load(file)
		if err != nil {
			return err
		}
		return a.recover(cfg, yes, time.Now(), drop...)
	})
	return cmd
}

// recover explains the recovery, asks, and carries it out.
func (a *app) recover(cfg config.Config, yes bool, now time.Time, drop ...string) (err error) {
	address, err := cfg.ResolveListen()
	if err != nil {
		return err
	}
	r, err := raftstore.OpenRecovery(cfg.DataDir, cfg.Node)
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("read %s: %w", cfg.DataDir, fs.ErrPermission)
	}
	if err != nil {
		return hint.Add(err, recoverHint(err))
	}
	defer func() { err = errors.Join(err, r.Close()) }()
	if up := a.running(r.State, cfg.Node); len(up) > 0 {
		err := fmt.Errorf("nothing done: the old cluster would keep running, too, because agents run on %s", words.Names(up))
		return hint.Add(err, "start the agent of this node; if most voters are lost all the same, stop the other agents first")
	}
	backup := cfg.DataDir + ".before-recover-" + now.UTC().Format("20060102T150405Z")
	for _, name := range drop {
		rest, err := r.State.WithoutService(name)
		if err != nil {
			return hint.Add(hint.Misuse(err), "the services are: "+describeServices(r.State))
		}
		r.State = rest
	}
	describeRecovery(a.stdout, cfg, r, backup)
	noteClaimable(a.stdout, r, cfg.Node)
	if coordinator.HeardNobody(cfg.DataDir) {
		fmt.Fprintf(a.stdout, "WARNING: the other nodes may be alive. When its agent stopped, %s heard no client either, so it may only be cut off.\n"+
			"Check its switch port, and run `earshot status` on the other nodes first.\n", cfg.Node)
	}
	warnOfDatabases(a.stdout, r.State)
	if len(drop) > 0 {
		fmt.Fprintf(a.stdout, "It also removes these services for good: %s\n", strings.Join(drop, ", "))
	}
	if len(r.Skipped) > 0 {
		fmt.Fprintf(a.stdout, "It skips these entries of the log, which crash this program: %v\n", r.Skipped)
	}
	if !yes {
		if err := a.confirm("Go on?"); err != nil {
			return err
		}
	}
	if err := r.Commit(backup, address); err != nil {
		return err
	}
	fmt.Fprintf(a.stdout, "recovered; start the agent: systemctl start earshot\n")
	if r.State.Nodes[cfg.Node].Out {
		fmt.Fprintf(a.stdout, "%s is out; to let it serve: earshot in\n", cfg.Node)
	}
	return nil
}

// noteClaimable names the services whose clients need no recovery.
func noteClaimable(w io.Writer, r *raftstore.Recovery, node string) {
	names := strings.Join(r.State.ServedAloneBy(node), ", ")
	switch {
	case names == "", !r.Armed:
	case r.State.Nodes[node].Out:
		fmt.Fprintf(w, "%s is out. Start its agent and run `earshot in`, and it serves these without a recovery: %s\n", node, names)
	default:
		fmt.Fprintf(w, "A node that is left can serve these without a recovery: %s\n", names)
	}
}

// warnOfDatabases names the services whose failover this node's log may lack.
func warnOfDatabases(w io.Writer, st *cluster.State) {
	for _, name := range st.ServiceNames() {
		if st.Services[name].FollowsPrimary() {
			fmt.Fprintf(w, "Compare the copies of the database %s first. If it has failed over while this node was away, a former primary would serve old data.\n", name)
		}
	}
}

// running returns the other nodes whose agents run.
func (a *app) running(st *cluster.State, self string) []string {
	var up []string
	for _, r := range protocol.AskAll(context.Background(), st.NodeNames(), func(name string) (bool, error) {
		return name != self && a.reaches(st.Nodes[name].Listen), nil
	}) {
		if r.Answer {
			up = append(up, r.Node)
		}
	}
	return up
}

// reaches reports whether it can connect to an address.
func reaches(address string) bool {
	c, err := net.DialTimeout("tcp", address, time.Second)
	if err != nil {
		return false
	}
	return c.Close() == nil
}

// recoverHint is the hint for an error before the recovery.
func recoverHint(err error) string {
	switch {
	case errors.Is(err, raftstore.ErrInUse):
		return "stop it first: systemctl stop earshot"
	case errors.Is(err, raftstore.ErrNoCluster):
		return "run it on a node that was a member; this node joins the cluster when its agent starts"
	}
	return ""
}

func describeRecovery(w io.Writer, cfg config.Config, r *raftstore.Recovery, backup string) {
	st := r.State
	var nodes, others []string
	for _, name := range st.NodeNames() {
		n := st.Nodes[name]
		if name == cfg.Node {
			nodes = append(nodes, name+" (this one)")
			continue
		}
		nodes = append(nodes, name+" at "+n.Listen)
		others = append(others, name)
	}
	voters := len(cluster.Voters(r.Servers))
	rest := "The other nodes"
	if len(others) > 0 {
		rest = strings.Join(others, ", ")
	}
	instead := fmt.Sprintf("If %d of the %d voters can still start, start them instead.", voters/2+1, voters)
	if voters == 1 {
		instead = "If the only voter can still start, start it instead."
	}
	then := "and then serves all clients"
	switch self := st.Nodes[cfg.Node]; {
	case self.Witness:
		then = "but a witness serves no clients"
	case self.Out:
		then = "but serves no client until `earshot in`"
	}
	fmt.Fprintf(w, `The cluster as %s knows it, at the end of its log (index %d, term %d):
  nodes     %s
  voters    %d
  services  %s

The recovery will
  copy      %s to %s
  change    %s becomes the only voter of a new cluster with the same services and map.
            Its agent declares every other node dead, %s.

You lose changes that the other nodes made and %s does not know yet, and all open
connections on the other nodes.

Before you continue:
  - This is only for changing a cluster whose nodes are gone for good.
  - %s
  - Do this on one node only, and start its agent first.
  - %s must not run now. A node that starts later rejoins by itself if it
    reaches this one by TCP. If not, the old cluster may continue (split brain).
  - For each node that never comes back: earshot forget NODE.

`, cfg.Node, r.Index, r.Term, strings.Join(nodes, ", "), voters, describeServices(st),
		cfg.DataDir, backup, cfg.Node, then, cfg.Node, instead, rest)
}

func describeServices(st *cluster.State) string {
	var all []string
	for _, name := range slices.Sorted(maps.Keys(st.Services)) {
		all = append(all, fmt.Sprintf("%s %s", name, st.Services[name].Address.Addr()))
	}
	if len(all) == 0 {
		return "none"
	}
	return strings.Join(all, ", ")
}
