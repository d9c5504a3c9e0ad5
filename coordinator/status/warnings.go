package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/raftstore/cluster"
)

// warnings say what an operator should do something about.
func warnings(s api.Status) []string {
	var all []string
	for _, n := range s.Nodes {
		for _, p := range n.Problems {
			all = append(all, fmt.Sprintf("%s: %s", n.Name, p))
		}
	}
	if w := VoteWarning(s); w != "" {
		all = append(all, w)
	}
	for _, v := range s.Services {
		if v.Ownerless != "" {
			all = append(all, fmt.Sprintf("service %s: no node serves buckets %s", v.Name, v.Ownerless))
		}
		if v.Refuses {
			all = append(all, fmt.Sprintf("service %s: no node can serve it: new flows are refused", v.Name))
		}
	}
	return all
}

// survives says what it means that one of two nodes answers for both.
func survives(silent, survivor string, since time.Time) string {
	return fmt.Sprintf("%s has been unreachable since %s: %s serves all clients, and nothing can be changed until %s is back",
		silent, since.Format(time.TimeOnly), survivor, silent)
}

// VoteWarning says what the next failure would do to the cluster, if another node or a repair would
// prevent that.
func VoteWarning(s api.Status) string {
	var voters, failed, dead []string
	stopped := 0
	for _, n := range s.Nodes {
		if n.Gone() {
			dead = append(dead, n.Name)
		}
		if !n.Voter {
			continue
		}
		voters = append(voters, n.Name)
		if n.State == api.StateFailed {
			failed = append(failed, n.Name)
		}
		if n.State == api.StateStopped {
			stopped++
		}
	}
	slices.Sort(failed)
	living := len(voters) - len(failed) - stopped
	switch {
	case len(voters) == 0, len(s.Nodes) == 1, s.Cluster.Survives:
		return ""
	case len(voters) == 1 && len(s.Nodes) > 2 && len(dead) > 0:
		return fmt.Sprintf("%s has the only vote: if that node fails, the others stop serving, too; start %s again, or `earshot forget` one that never comes back",
			voters[0], strings.Join(dead, ", "))
	case len(voters) == 1 && len(s.Nodes) > 2:
		return fmt.Sprintf("%s has the only vote: if that node fails, the others stop serving, too; another node gets a vote when it has been reliable for a while", voters[0])
	case len(voters) == 1:
		return fmt.Sprintf("%s has the only vote: %s", voters[0], onlyVote)
	case len(failed) > 0 && living < cluster.Majority(len(voters)):
		return fmt.Sprintf("%d of %d voters have failed (%s): nothing can be changed, and leases end; start them again, or, if they are permanently lost, see `earshot recover`",
			len(failed), len(voters), strings.Join(failed, ", "))
	case len(failed) > 0 && cluster.ToleratedFailures(len(voters), living) == 0:
		names, have := strings.Join(failed, ", "), "have"
		if len(failed) == 1 {
			have = "has"
		}
		return fmt.Sprintf("%d of %d voters %s failed (%s): one more failure stops the cluster; start %s again, or `earshot forget` one that never comes back",
			len(failed), len(voters), have, names, names)
	}
	return ""
}

const onlyVote = "if that node fails, the others stop serving, too; quorum_loss: survive prevents that, and so does a third node or a small machine with role: witness"

// SizeWarning says what is wrong with a number of nodes, all of them alive. fenced: one of two does not
// answer for the other one.
func SizeWarning(nodes int, fenced bool) string {
	if nodes == 2 && fenced {
		return "of two nodes one has the only vote: " + onlyVote
	}
	return ""
}
