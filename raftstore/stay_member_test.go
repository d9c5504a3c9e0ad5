package raftstore

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/raftstore/transport"
)

// The leader, Raft's servers, the state and `peers` name the same nodes.
func TestARejoinAsksEachMemberOnce(t *testing.T) {
	got := distinctOthers("b:1", []string{"c:1", "", "a:1", "a:1", "b:1", "c:1", "d:1", "a:1"})
	assert.Equal(t, []string{"c:1", "a:1", "d:1"}, got, "asks")
}

// All nodes of a cluster without a leader ask at the same time, each with a TLS handshake for each member.
func TestJoinRequestsToManyMembersArePaced(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := newNode(t, transport.GenerateKey(), "n1", freeAddress(t)).start()
		settle(t, []*node{n})
		for size, want := range map[int]time.Duration{5: 0, 63: 29 * time.Second} {
			var down []string
			for range size {
				down = append(down, freeAddress(t))
			}
			began := time.Now()
			require.Error(t, n.join(t.Context(), down), "joined through members that are down")
			assert.Equal(t, want, time.Since(began).Round(retryPause), "the time to ask %d members", size)
			assert.NoError(t, n.join(t.Context(), append(down, n.options.Listen)), "the member after %d that are down", size)
		}
	})
}
