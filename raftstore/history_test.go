package raftstore

import (
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/raftstore/cluster"
)

// historyOf returns the history that server id has, at index and epoch 100. Each letter of voters and members is a server id.
// Node a has the id "a", and "A" with a later disk. So historyOf("b", "b", "abc") is that of b, the only voter of three nodes.
func historyOf(id, voters, members string) history {
	h := history{summary{ServerID: id, Name: strings.ToLower(id), Servers: configuration(voters), Judges: true}, cluster.NewState()}
	for member := range strings.SplitSeq(members, "") {
		name := strings.ToLower(member)
		h.state.Nodes[name] = cluster.Node{Name: name, ServerID: member, Listen: name}
	}
	return h.at(100, 100)
}

// at sets the index and the epoch of the state.
func (h history) at(index, epoch uint64) history {
	h.state = new(*h.state)
	h.state.Index, h.state.Epoch = index, epoch
	return h
}

// recovered has given these nodes up.
func (h history) recovered(lost string) history {
	for name := range strings.SplitSeq(lost, "") {
		h.state.Nodes[name] = cluster.Node{Name: name, Listen: name}
	}
	return h.at(h.state.Index+recoveryGap, h.state.Epoch)
}

// from says that the recovery was on this node, at index 100 of a cluster of these servers.
func (h history) from(members string) history {
	h.Origins = []origin{{ServerID: h.Name, Index: 100, Members: strings.Split(members, "")}}
	return h
}

// seeded has a service with this seed.
func (h history) seeded(seed uint32) history {
	h = h.at(h.state.Index, h.state.Epoch)
	h.state.Services = map[string]cluster.Service{"web": {Seed: seed}}
	return h
}

func (h history) moved(name string) history {
	n := h.state.Nodes[name]
	n.Listen = "elsewhere"
	h.state.Nodes[name] = n
	return h
}

func (h history) leaderless() history {
	h.Leaderless = true
	return h
}

func (h history) votersSince(index uint64) history {
	h.ServersIndex = index
	return h
}

func TestWhichHistoryEndsP39(t *testing.T) {
	h := func(id, voters, members string) history { return historyOf(id, voters, members).seeded(1) }
	a, b := h("a", "abc", "abc"), h("b", "abc", "abc")
	voter, other := h("a", "a", "ab"), h("b", "a", "ab")
	survivor := h("C", "C", "C").recovered("ab").from("abc")
	tidied := h("C", "C", "C").recovered("").from("abc")
	for name, c := range map[string]struct{ loser, winner history }{
		"fewer changes":                   {b.at(200, 99), a},
		"a shorter log":                   {b.at(99, 100), a},
		"a damaged entry":                 {b.leaderless(), a},
		"the id decides":                  {a, b},
		"a lone voter's changes":          {voter.at(200, 115), other},
		"more than those":                 {other, voter.at(99, 117)},
		"more, and no leader":             {other.leaderless(), voter.at(99, 117)},
		"the vote has moved":              {voter.at(200, 200), h("b", "b", "ab").votersSince(1)},
		"each got the vote at once":       {voter, h("b", "b", "ab")},
		"a voter from before a join":      {h("a", "a", "a"), other.leaderless()},
		"a forgotten voter":               {voter.at(200, 200), h("b", "bcd", "bcd")},
		"a server that is no node yet":    {h("a", "abc", "ac"), b},
		"a recovery":                      {a.at(200, 200), survivor},
		"the old log has grown":           {a.at(recoveryGap+1, 200), survivor.at(2*recoveryGap-1, 100)},
		"the lost nodes are forgotten":    {a, tidied},
		"from before the survivor came":   {h("a", "abd", "abd"), survivor},
		"a later disk runs alone":         {h("A", "A", "A"), survivor},
		"a member of the recovered one":   {a, h("B", "C", "BC").recovered("a").leaderless()},
		"it has replaced the lost node":   {a, h("B", "ABC", "ABC").recovered("")},
		"a forgotten node's recovery":     {survivor, h("a", "abd", "abd").at(101, 100)},
		"two recoveries":                  {survivor, h("A", "A", "A").at(99, 101).recovered("bc").from("abc")},
		"one has forgotten the other":     {h("C", "C", "C").at(101, 99).recovered("a"), h("A", "A", "A").recovered("")},
		"and the other way round":         {h("C", "C", "C").at(101, 99).recovered(""), h("A", "A", "A").recovered("c")},
		"one was recovered twice":         {h("A", "ABD", "ABD").recovered("c"), survivor.recovered("")},
		"the image of a former server":    {b.leaderless(), h("a", "aBc", "aBc").at(101, 100)},
		"all servers are new since":       {b.leaderless(), h("A", "ABC", "ABC").at(101, 1)},
		"from before a disk was replaced": {a.at(200, 99), h("B", "aBc", "aBc").leaderless()},
		"that of a former only voter":     {voter.at(100, 200).votersSince(1), h("b", "b", "Ab").at(101, 1)},
		"from before it got the vote":     {other.leaderless(), h("c", "b", "bc").at(101, 100).leaderless()},
		"a copy of a forgotten voter":     {h("a", "a", "a").at(200, 200), h("a", "b", "b")},
		"the survivor had just joined":    {h("a", "abc", "ab"), tidied},
		"all disks are new":               {voter, h("B", "B", "AB").at(101, 1).moved("a")},
	} {
		assert.True(t, c.loser.losesTo(c.winner, true), "%s: the loser ends", name)
		assert.False(t, c.winner.losesTo(c.loser, true), "%s: the winner ends", name)
	}
	for name, pair := range map[string][2]history{
		"itself":                          {a, a},
		"the only voter itself":           {voter, voter},
		"a node that may be forgotten":    {h("a", "acd", "acd"), b.at(200, 200)},
		"a former voter that ran alone":   {h("a", "aBc", "aBc").leaderless(), h("b", "b", "ab").at(200, 200)},
		"a peer from before its join":     {voter.at(200, 200), h("b", "bcd", "bcd").leaderless()},
		"a cluster that was built anew":   {h("A", "ABD", "ABD"), survivor},
		"a former server with a quorum":   {a, h("B", "ABC", "ABC").at(101, 100)},
		"one that was replaced elsewhere": {a.leaderless(), h("B", "ABC", "ABC").at(101, 100).moved("a")},
		"another cluster":                 {a, h("x", "xyz", "xyz").at(200, 200)},
		"another one of great age":        {a, h("x", "xyz", "xyz").recovered("")},
		"another one that was recovered":  {h("x", "x", "x").at(200, 200), survivor},
		"another one with one same name":  {h("x", "x", "xd"), h("C", "C", "CD").recovered("").from("cD")},
		"a stray disk":                    {voter, h("B", "A", "AB").at(200, 200).leaderless()},
		"a stray disk of great age":       {a, h("B", "A", "AB").recovered("").leaderless()},
		"other disks with the same index": {voter, h("B", "B", "AB")},
	} {
		assert.False(t, pair[0].losesTo(pair[1], true), "%s: the first ends", name)
		assert.False(t, pair[1].losesTo(pair[0], true), "%s: the second ends", name)
	}
	assert.False(t, a.leaderless().losesTo(b.at(200, 200), false), "a node that lags ends")
	if !b.leaderless().losesTo(h("a", "aBc", "aBc").at(101, 100), false) {
		t.Error("an image with no more changes than its later disk waits for a fork")
	}
	assert.False(t, skipsGap(7, 7+recoveryGap/2), "half the gap")
	assert.True(t, skipsGap(7, 8+recoveryGap/2), "more than half the gap")
}

// Each pair has one loser if the two have anything in common.
func TestClustersThatWereMadeApartStayApartP39(t *testing.T) {
	h := historyOf
	survivor := func() history { return h("C", "C", "C").recovered("ab") }
	for name, c := range map[string]struct{ loser, winner history }{
		"a new cluster beside the old voter":  {h("B", "B", "B").at(9, 9), h("a", "a", "ab")},
		"the old voter beside a busy new one": {h("a", "a", "ab"), h("B", "B", "B").at(200, 200)},
		"a new member that has no leader":     {h("C", "CDE", "CDE").at(9, 9).leaderless(), h("a", "abc", "abc")},
		"a new cluster beside a recovery":     {h("A", "A", "A"), survivor().from("abc")},
	} {
		old, same, other := c.winner.seeded(1), c.loser.seeded(1), c.loser.seeded(2)
		assert.True(t, same.losesTo(old, true), "%s: with the same seed, it goes on", name)
		assert.False(t, other.losesTo(old, true), "%s: the other one ends", name)
		assert.False(t, old.losesTo(other, true), "%s: the old one ends", name)
	}
	for name, related := range map[string]history{
		"itself": h("a", "", ""), "a node": h("x", "", "xa"), "a server": h("x", "xa", ""), "before a recovery": survivor().from("ac"),
	} {
		assert.False(t, related.isApartFrom(h("y", "", "ya").recovered("b")), "%s in common does not count", name)
	}
	assert.True(t, survivor().isApartFrom(h("y", "y", "y").recovered("b")), "two nodes without a disk count as one")
}

func TestTwoHistoriesNeverBothLoseP39(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 1))
	pick := func(all ...string) string { return all[random.IntN(len(all))] }
	some := func(id string) history {
		members := pick("a", "A", "") + pick("b", "B", "") + pick("c", "C", "") + id
		h := historyOf(id, pick(id, members, members[:1]), members).seeded(random.Uint32N(3) / 2)
		if random.IntN(2) == 0 {
			h = h.recovered(pick("", "a", "b", "c"))
		}
		if random.IntN(2) == 0 {
			h = h.from(pick("abc", "ABC"))
		}
		h.Leaderless, h.ServersIndex = random.IntN(2) == 0, random.Uint64N(2)
		return h.at(99+random.Uint64N(3)+random.Uint64N(4)*recoveryGap/2, random.Uint64N(4)*soleVoterChanges/2)
	}
	for range 20000 {
		a, b := some(pick("a", "A")), some(pick("a", "b", "B"))
		if a.losesTo(b, true) && b.losesTo(a, true) {
			t.Fatalf("both lose:\n%+v %+v\n%+v %+v", a, a.state, b, b.state)
		}
	}
}

func TestWinningHistoryAdmitsOnlyItsMembersP41(t *testing.T) {
	winner := historyOf("a", "a", "ab").recovered("c")
	for _, c := range []struct {
		id, listen string
		want       error
	}{{"b", "new", nil}, {"c", "new", nil}, {"B", "b", nil}, {"B", "new", ErrReplaced}, {"d", "d", ErrForgotten}} {
		err := winner.admits(historyOf(c.id, "", ""), c.listen)
		assert.ErrorIs(t, err, c.want, "%+v", c)
	}
}
