package raftstore

import (
	"fmt"
	"testing"
	"time"

	"earshot/raftstore/formattest"
)

// These are the messages that nodes send while one joins. A line may grow. Nothing in it may go or
// change.
func TestGoldenMessages(t *testing.T) {
	formattest.Check(t, "messages.txt",
		formattest.Line(t, pathHello, nodeInfo{}),
		formattest.Line(t, pathJoin, joinRequest{}),
		formattest.Line(t, "refusal", refusal{}),
		formattest.Line(t, pathReach, reachRequest{}),
		formattest.Line(t, pathReach+" answer", reachAnswer{}),
		formattest.Line(t, pathKeys, keyReport{}),
		formattest.Line(t, pathStageKey, keyOffer{}),
		formattest.Line(t, keysFile, storedKeys{}),
		formattest.Line(t, pathLog, logRequest{}),
		formattest.Line(t, pathCompare, compareRequest{}),
		formattest.Line(t, "origin", origin{}),
	)
}

// An older program writes a node's record back without the fields that it does not know. So it must
// see by the number that there are new ones.
func TestEachRecordVersionKeepsItsFields(t *testing.T) {
	var lines []string
	for _, f := range formattest.Fields[record](t) {
		lines = append(lines, f.Line)
	}
	formattest.CheckReleased(t, fmt.Sprintf("record-%d.txt", recordVersion), "raise recordVersion for what is new", lines)
}

// A new version of hashicorp/raft may speak a newer protocol, which older nodes refuse.
func TestRaftSpeaksTheReleasedProtocol(t *testing.T) {
	if c := raftConfig(Options{Lease: time.Second}, "a"); c.ProtocolVersion != 3 {
		t.Errorf("protocol version %d", c.ProtocolVersion)
	}
}
