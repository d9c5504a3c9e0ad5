package promise

import (
	"fmt"
	"slices"
	"time"

	"earshot/raftstore/cluster"
	"earshot/raftstore/pledge"
)

// The model's nodes decide by the product's functions. This file translates their small states, and remembers the answers.

func remembered[K comparable](decide func(K) bool) func(K) bool {
	known := map[K]bool{}
	return func(key K) bool {
		answer, has := known[key]
		if !has {
			answer = decide(key)
			known[key] = answer
		}
		return answer
	}
}

func (e entry) servers() (all []cluster.Server) {
	for i := range modelNodes {
		if e&(1<<i) != 0 {
			all = append(all, cluster.Server{ID: fmt.Sprint(i), Voter: true})
		}
	}
	return all
}

func (v view) terms() pledge.Terms {
	n := cluster.Node{Name: "0", Changed: uint64(v.changed), Failed: v.dead}
	return pledge.Terms{Node: n, Voters: cluster.VotersSum(v.voters.servers())}
}

// voterAgrees takes what its log says, and what was asked.
var voterAgrees = remembered(func(v [2]view) bool { return pledge.Agrees(v[0].terms(), v[1].terms()) })

// writeWaits takes an entry that is stored, or a change of the voters that is taken back.
var writeWaits = remembered(func(e entry) bool {
	w := pledge.Write{ChangesVoters: e.changesVoters()}
	if e == death {
		w.Command.NodeDead = &cluster.NodeDead{Node: "0"}
	}
	endangered := pledge.Endangered(w, cluster.NewState)
	return slices.Contains(endangered, "0") || slices.Contains(endangered, pledge.EveryNode)
})

// bringsLease takes the nodes that have promised, and the voters.
var bringsLease = remembered(func(e [2]entry) bool {
	requests := []request{{number: 1, sentAt: time.Now(), voters: e[1].servers(), promised: map[string]bool{}}}
	for _, s := range e[0].servers() {
		notePromises(requests, s.ID, message{promised: []uint64{1}})
	}
	granted, _ := tally(requests)
	return !granted.IsZero()
})

// nodeAsks also asks with a single voter, against Q6: the other rules must hold without it.
func nodeAsks(v view, applied uint8) bool {
	return requester{logged: cluster.Node{Failed: v.dead}, applied: uint64(applied), needed: uint64(v.changed)}.mayAsk()
}

// promiseTicks is how many whole ticks a promise binds.
func promiseTicks(lease uint8) uint8 {
	return uint8(pledge.Lasts(time.Duration(lease)*time.Second) / time.Second)
}
