package raftstore

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/transport"
)

// Nodes begin rotations at once, offers are late or lost, and reports are old. Any two nodes must accept each
// other's key all the time, and all must end with one new key.
func TestRotationRulesInAnyOrder(t *testing.T) {
	old := transport.GenerateKey()
	made := []transport.Key{transport.GenerateKey(), transport.GenerateKey(), transport.GenerateKey()}
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 0))
		nodes := []keyState{{key: old}, {key: old}, {key: old}}
		var heard [3][3]keyAnswer
		var offers []transport.Key
		nodes[0], _ = nodes[0].stage(old.ID(), made[0])
		done := func() bool {
			return !slices.ContainsFunc(nodes, func(k keyState) bool { return k.rotating() || k.key != nodes[0].key })
		}
		for steps := 0; !done(); steps++ {
			i, j := r.IntN(3), r.IntN(3)
			switch k := nodes[i]; r.IntN(5) {
			case 0:
				if !k.rotating() {
					nodes[i], _ = k.stage(old.ID(), made[i])
				}
			case 1:
				if k.rotating() {
					offers = append(offers, k.next)
				}
			case 2:
				if len(offers) > 0 {
					nodes[i], _ = k.stage(old.ID(), offers[r.IntN(len(offers))])
				}
			case 3:
				heard[i][j].Keys = nodes[j].ids()
			case 4:
				if k.rotating() && k.blockers(nil, heard[i][:]) == nil {
					nodes[i] = k.advance("")
				}
			}
			for _, a := range nodes {
				if slices.ContainsFunc(nodes, func(b keyState) bool { return !slices.Contains(b.accepted(), a.inUse()) }) {
					t.Fatalf("seed %d: a node refuses the key of another", seed)
				}
			}
			require.LessOrEqual(t, steps, 10000, "seed %d: the rotation does not end", seed)
		}
		require.NotEqual(t, old, nodes[0].key, "seed %d", seed)
	}
}

func TestNoStepWhileNodesKnowDifferentMembers(t *testing.T) {
	k := keyState{key: transport.GenerateKey()}
	answers := []keyAnswer{{Keys: k.ids(), Members: []string{"a", "b", "c"}}}
	assert.ErrorIs(t, k.blockers([]string{"a", "b"}, answers), ErrMembersChange)
}

func TestWhichKeyCountsAtTheStart(t *testing.T) {
	first, byHand := transport.GenerateKey(), transport.GenerateKey()
	k := keyState{key: first}
	var previous transport.Key
	for range 2 * formerKeysKept {
		previous = k.key
		k, _ = k.stage(k.key.ID(), transport.GenerateKey())
		k = k.advance(first.ID()).advance(first.ID())
	}
	assert.Len(t, k.former, formerKeysKept)
	o := Options{DataDir: t.TempDir(), Log: logger("keys")}
	require.NoError(t, saveKeys(o.DataDir, k))
	for name, c := range map[string]struct{ file, want transport.Key }{
		"never updated": {first, k.key}, "behind": {previous, k.key}, "updated": {k.key, k.key}, "replaced by hand": {byHand, byHand},
	} {
		o.Key = c.file
		if got, err := loadKeys(o); err != nil || got.inUse() != c.want {
			t.Errorf("a key file that is %s: the wrong key, or %v", name, err)
		}
	}
	for _, text := range []string{"", "{", `{"version":1,"key":"short"}`} {
		require.NoError(t, os.WriteFile(filepath.Join(o.DataDir, keysFile), []byte(text), 0o600))
		_, err := loadKeys(o)
		assert.ErrorIs(t, err, ErrKeysDamaged, "%q", text)
	}
}

// A rotation waits for a member that cannot write the key, and for one that lost its disk and joins with the
// old key meanwhile. Then it finishes by itself.
func TestARotationWaitsForEveryMember(t *testing.T) {
	nodes := testCluster(t, 3)
	for _, n := range nodes {
		n.start()
	}
	leader := settle(t, nodes)
	last := nodes[slices.IndexFunc(nodes, func(n *node) bool { return n != leader })]
	old := leader.Keys().Current()
	require.NoError(t, os.Mkdir(filepath.Join(last.options.DataDir, keysFile+".new"), 0o700))
	testenv.Eventually(t, "the rotation to begin", func() bool { _, err := leader.Keys().Rotate(t.Context()); return err == nil })
	testenv.Eventually(t, "the reason", func() bool {
		_, err := leader.Keys().Settled(t.Context())
		return errors.Is(err, ErrRotating) && strings.Contains(err.Error(), last.options.Name+" has not taken the new key: save the key")
	})
	for _, n := range nodes {
		assert.Equal(t, old, n.Keys().Current(), "%s uses a key that %s lacks", n.options.Name, last.options.Name)
	}
	last.stop()
	require.NoError(t, os.RemoveAll(last.options.DataDir))
	last.start()
	testenv.Eventually(t, "the rotation to end", func() bool {
		id, err := last.Keys().Settled(t.Context())
		return err == nil && id != old.ID()
	})

	stranger := keyOffer{From: "unknown", To: last.ServerID(), Replaces: last.Keys().Current().ID(), Key: transport.GenerateKey().Text()}
	if err := leader.post(t.Context(), last.addr(), pathStageKey, stranger, &keyReport{}); err == nil || last.Keys().state.Load().rotating() {
		t.Errorf("a key from a node that is no member: %v", err)
	}
}
