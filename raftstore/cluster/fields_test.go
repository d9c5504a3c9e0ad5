package cluster

import (
	"fmt"
	"testing"

	"earshot/hashmode"
	"earshot/raftstore/formattest"
)

// Nodes of two versions apply the same log. So an older node must see by its number that a command
// or a snapshot has something new: a field, or a word in an old field.
func TestEachFormatKeepsItsFields(t *testing.T) {
	fields := make([][]string, CommandFormat+1)
	for _, f := range formattest.Fields[Command](t) {
		c := f.Alone.(Command)
		fields[c.Format()] = append(fields[c.Format()], "command "+f.Line)
	}
	for _, f := range formattest.Fields[State](t) {
		s := f.Alone.(State)
		fields[s.Format()] = append(fields[s.Format()], "snapshot "+f.Line)
	}
	for _, mode := range hashmode.Modes() {
		n := Definition{Hash: mode}.format()
		fields[n] = append(fields[n], "hash mode "+string(mode))
	}
	ranges := Definition{Ports: []string{"tcp/8000-8999"}}
	fields[ranges.format()] = append(fields[ranges.format()], "ports "+ranges.Ports[0])
	portless := Definition{Ports: []string{"esp"}}
	fields[portless.format()] = append(fields[portless.format()], "ports "+portless.Ports[0])
	unicast := Definition{MACMode: MACModeUnicast}
	fields[unicast.format()] = append(fields[unicast.format()], "mac_mode "+unicast.MACMode)
	last := Definition{QuorumLoss: QuorumLossLastNode}
	fields[last.format()] = append(fields[last.format()], "quorum_loss "+last.QuorumLoss)
	for n, lines := range fields[1:] {
		formattest.CheckReleased(t, fmt.Sprintf("format-%d.txt", n+1), "give what is new the next number, in format.go", lines)
	}
	if snapshotFormat != CommandFormat {
		t.Errorf("snapshots have format %d, commands %d", snapshotFormat, CommandFormat)
	}
}
