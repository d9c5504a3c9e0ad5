package plan

import (
	"fmt"
	"strings"
	"testing"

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
		{"nothing to do", "V V V", NoChange, 0},
		{"one of two votes", "V n", NoChange, 0},
		{"of two votes the leader keeps its own", "V V", Demote, 1},
		{"of four the last by name loses it", "V V V V", Demote, 3},
		{"two more get a vote", "V n n", Promote, 1},
		{"right after each other", "V V n", Promote, 2},
		{"a fourth vote helps nobody", "V V V n", NoChange, 0},
		{"a vote for each of five", "V V V n n", Promote, 3},
		{"the fifth", "V V V V n", Promote, 4},
		{"and no more", "V V V V V n n", NoChange, 0},
		{"not for one that lags", "V n n~", NoChange, 0},
		{"an even vote waits for one that lags", "V V n~", NoChange, 0},
		{"not for a dead one", "V n n!", NoChange, 0},
		{"a new voter does not help while the dead one may come back", "V V V! n n", NoChange, 0},
		{"a fifth helps in any case", "V V V V! n", Promote, 4},
		{"an even vote is taken from a dead node first", "V V V V!", Demote, 3},
		{"a dead voter is waited for", "V V V V V! n", NoChange, 0},
		{"then its vote moves: taken first", "V V V V Vx n", Demote, 4},
		{"and given", "V V V V nx n", Promote, 5},
		{"three voters, one dead, and another node", "V V Vx n", Demote, 2},
		{"then the other node votes", "V V nx n", Promote, 3},
		{"three voters, one dead for long", "V V Vx", Demote, 2},
		{"one of the two others votes", "V V nx", Demote, 1},
		{"four of five", "V V V V Vx", Demote, 4},
		{"three of them vote", "V V V V nx", Demote, 3},
		{"three of five: one after the other", "V V V Vx Vx", Demote, 3},
		{"and the other", "V V V nx Vx", Demote, 4},
		{"a node that is out keeps its vote", "V- V- V", NoChange, 0},
		{"until it stops", "V V V=", Demote, 2},
		{"but not if the others are no majority", "V V! V=", NoChange, 0},
		{"nor while one of them is behind", "V V~ V=", NoChange, 0},
		{"but loses it first", "V V- V V", Demote, 1},
		{"and gets one last", "V V nx n- n", Promote, 4},
		{"the only vote leaves a node that is out: given", "V- n nx", Promote, 1},
		{"then the other node leads", "V- V nx", HandOver, 1},
		{"unless that is out, too", "V- n- nx", NoChange, 0},
		{"a join under way", "V V?", NoChange, 0},
		{"and one without a vote", "V V n?", NoChange, 0},
		{"a join that broke off", "V V V@", Remove, 2},
		{"a forgotten one without a vote", "V V V n@", Remove, 3},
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
func TestVotesNeverCostWhatMayFail(t *testing.T) {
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
			if step > 20 {
				t.Fatalf("no end: %+v", all)
			}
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
