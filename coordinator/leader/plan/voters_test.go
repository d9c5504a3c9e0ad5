package plan

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"earshot/raftstore/cluster"
)

// servers reads a table of servers: V votes, n does not. Alone it is ready, with ~ alive but
// behind, with ! dead since a moment, with x dead for long. With ? it has no node yet, with @ it
// has had none for long. With - it is ready and taken out, with = taken out and stopped.
func servers(text string) []Server {
	var all []Server
	for i, word := range strings.Fields(text) {
		e := Server{ID: fmt.Sprint("id", i), Node: fmt.Sprint("n", i), Voter: word[0] == 'V', Alive: true, Ready: true}
		switch word[1:] {
		case "~":
			e.Ready = false
		case "-":
			e.Out = true
		case "=":
			e.Out, e.Alive, e.Ready, e.Gone = true, false, false, true
		case "!":
			e.Alive, e.Ready = false, false
		case "x":
			e.Alive, e.Ready, e.Gone = false, false, true
		case "?":
			e.Node, e.Alive, e.Ready = "", false, false
		case "@":
			e.Node, e.Alive, e.Ready, e.Gone = "", false, false, true
		}
		all = append(all, e)
	}
	return all
}

func TestVotes(t *testing.T) {
	for _, c := range []struct {
		name, servers string
		want          VoterChange
		wantID        int
	}{
		{name: "nothing to do", servers: "V V V", want: NoChange},
		{name: "one of two votes", servers: "V n", want: NoChange},
		{name: "of two votes the leader keeps its own", servers: "V V", want: Demote, wantID: 1},
		{name: "of four the last by name loses it", servers: "V V V V", want: Demote, wantID: 3},
		{name: "two more get a vote", servers: "V n n", want: Promote, wantID: 1},
		{name: "right after each other", servers: "V V n", want: Promote, wantID: 2},
		{name: "a fourth vote helps nobody", servers: "V V V n", want: NoChange},
		{name: "a vote for each of five", servers: "V V V n n", want: Promote, wantID: 3},
		{name: "the fifth", servers: "V V V V n", want: Promote, wantID: 4},
		{name: "and no more", servers: "V V V V V n n", want: NoChange},
		{name: "not for one that lags", servers: "V n n~", want: NoChange},
		{name: "an even vote waits for one that lags", servers: "V V n~", want: NoChange},
		{name: "not for a dead one", servers: "V n n!", want: NoChange},
		{name: "a new voter does not help while the dead one may come back", servers: "V V V! n n", want: NoChange},
		{name: "a fifth helps in any case", servers: "V V V V! n", want: Promote, wantID: 4},
		{name: "an even vote is taken from a dead node first", servers: "V V V V!", want: Demote, wantID: 3},
		{name: "a dead voter is waited for", servers: "V V V V V! n", want: NoChange},
		{name: "then its vote moves: taken first", servers: "V V V V Vx n", want: Demote, wantID: 4},
		{name: "and given", servers: "V V V V nx n", want: Promote, wantID: 5},
		{name: "three voters, one dead, and another node", servers: "V V Vx n", want: Demote, wantID: 2},
		{name: "then the other node votes", servers: "V V nx n", want: Promote, wantID: 3},
		{name: "three voters, one dead for long", servers: "V V Vx", want: Demote, wantID: 2},
		{name: "one of the two others votes", servers: "V V nx", want: Demote, wantID: 1},
		{name: "four of five", servers: "V V V V Vx", want: Demote, wantID: 4},
		{name: "three of them vote", servers: "V V V V nx", want: Demote, wantID: 3},
		{name: "three of five: one after the other", servers: "V V V Vx Vx", want: Demote, wantID: 3},
		{name: "and the other", servers: "V V V nx Vx", want: Demote, wantID: 4},
		{name: "a node that is out keeps its vote", servers: "V- V- V", want: NoChange},
		{name: "until it stops", servers: "V V V=", want: Demote, wantID: 2},
		{name: "but not if the others are no majority", servers: "V V! V=", want: NoChange},
		{name: "nor while one of them is behind", servers: "V V~ V=", want: NoChange},
		{name: "but loses it first", servers: "V V- V V", want: Demote, wantID: 1},
		{name: "and gets one last", servers: "V V nx n- n", want: Promote, wantID: 4},
		{name: "the only vote leaves a node that is out: given", servers: "V- n nx", want: Promote, wantID: 1},
		{name: "then the other node leads", servers: "V- V nx", want: HandOver, wantID: 1},
		{name: "unless that is out, too", servers: "V- n- nx", want: NoChange},
		{name: "a join under way", servers: "V V?", want: NoChange},
		{name: "and one without a vote", servers: "V V n?", want: NoChange},
		{name: "a join that broke off", servers: "V V V@", want: Remove, wantID: 2},
		{name: "a forgotten one without a vote", servers: "V V V n@", want: Remove, wantID: 3},
	} {
		t.Run(c.name, func(t *testing.T) {
			what, who := NextVoterChange(servers(c.servers), "id0")
			if what != c.want || what != NoChange && who.ID != fmt.Sprint("id", c.wantID) {
				t.Errorf("%s: %q of %s, want %q of id%d", c.servers, what, who.ID, c.want, c.wantID)
			}
		})
	}
}

// after carries the change out.
func after(all []Server, what VoterChange, who Server) []Server {
	var next []Server
	for _, e := range all {
		if e.ID == who.ID {
			if what == Remove {
				continue
			}
			e.Voter = what == Promote
		}
		next = append(next, e)
	}
	return next
}

// votes counts the voters, and those that live.
func votes(all []Server) (voters, living int) {
	for _, e := range all {
		if e.Voter {
			voters++
			if e.Alive {
				living++
			}
		}
	}
	return voters, living
}

// In every cluster with a majority the changes come to an end. No step takes the majority or the
// leader's vote, or lets the cluster depend on a new voter at once. At the end the number of voters
// is odd, and as large as it can be.
func TestVoterChangesKeepFaultTolerance(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		word := rapid.SampledFrom([]string{"V", "V", "V~", "V!", "Vx", "V?", "V@", "n", "n", "n~", "n!", "nx", "n@"})
		all := servers("V " + strings.Join(rapid.SliceOfN(word, 0, 9).Draw(t, "servers"), " "))
		voters, living := votes(all)
		if cluster.ToleratedFailures(voters, living) < 0 {
			t.Skip("no majority")
		}
		for step := 0; ; step++ {
			what, who := NextVoterChange(all, "id0")
			if what == NoChange {
				break
			}
			require.LessOrEqual(t, step, 20, "no end: %+v", all)
			if what != Promote && who.ID == "id0" || what == Promote && !who.Ready {
				t.Fatalf("%s %+v", what, who)
			}
			next := after(all, what, who)
			nextVoters, nextLiving := votes(next)
			if cluster.ToleratedFailures(nextVoters, nextLiving) < 0 || nextVoters > cluster.MaxVoters && nextVoters > voters {
				t.Fatalf("%s %s: %d of %d voters live", what, who.ID, nextLiving, nextVoters)
			}
			// With a voter missing, nothing depends on the new one.
			if what == Promote && cluster.ToleratedFailures(nextVoters, nextLiving-1) < 0 && living < voters {
				t.Fatalf("promote %s: needed at once: %d of %d voters live", who.ID, nextLiving, nextVoters)
			}
			all, voters, living = next, nextVoters, nextLiving
		}
		waits, spares := false, 0
		for _, e := range all {
			waits = waits || e.Node == "" || e.Alive && !e.Ready
			if e.Ready && !e.Voter {
				spares++
			}
			if e.Gone && (e.Node == "" || e.Voter) {
				t.Fatalf("%s is still there, or votes", e.ID)
			}
		}
		if !waits && voters%2 == 0 || !waits && spares > 1 && voters < cluster.MaxVoters && living == voters {
			t.Fatalf("%d voters, %d nodes could vote: %+v", voters, spares, all)
		}
	})
}
