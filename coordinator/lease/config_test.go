package lease

import (
	"testing"

	"earshot/raftstore/incarnation"
)

func TestAHolderIsCompleteWithItsConfig(t *testing.T) {
	process := incarnation.New(7)
	h := New(Config{Process: process, Unprepared: func() bool { return true }, Abstains: func() bool { return false }})
	if h.Process != process {
		t.Error("the holder has a process number of its own")
	}
	if !h.Unprepared() || h.Abstains() {
		t.Error("the holder has other functions than its config")
	}
}
