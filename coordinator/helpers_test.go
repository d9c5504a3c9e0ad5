package coordinator

import (
	"earshot/coordinator/protocol"
	"earshot/coordinator/status/warning"
	"earshot/raftstore/cluster"
)

// What a leader waits, in leases: see package leader.
const (
	startGrace        = 10
	pauseAfterFailure = 4
)

// gave reports whether a node with that progress has released a bucket that it had.
func gave(p protocol.Progress, slot cluster.Slot) bool {
	slot.FormerOwners = []string{"a"}
	return protocol.ProgressOfAll{"a": p}.Released(slot)
}

// fakeConfigFile is a config file that the test writes.
type fakeConfigFile struct {
	next   Settings
	err    error
	checks func() // starts the checks; nil: there are none
}

func (f *fakeConfigFile) Read() (Settings, error) { return f.next, f.err }

func (f *fakeConfigFile) StartChecks() {
	if f.checks != nil {
		f.checks()
	}
}

func (n *thisNode) problems() []string { return warning.Texts(n.warnings()) }
