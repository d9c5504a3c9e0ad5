package raftstore

import (
	"testing"
	"time"

	"earshot/internal/devtools/testenv"
	"earshot/raftstore/transport"
)

// Nobody else can lead, so a server with the only vote waits for no leader. Here that would take half an hour.
func TestTheOnlyVoterLeadsAtOnce(t *testing.T) {
	inBubble(t, func(t *testing.T) {
		n := newNode(t, transport.GenerateKey(), "n1", freeAddress(t))
		n.options.Lease = time.Hour
		for range 2 { // a new cluster, and one that is on the disk
			n.start()
			testenv.Eventually(t, "a leader", func() bool { return n.Leadership().Self })
			n.stop()
		}
	})
}
