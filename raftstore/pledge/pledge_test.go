package pledge

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/raftstore/cluster"
)

func TestAPromiseOutlastsItsLeaseQ2(t *testing.T) {
	if got := Lasts(time.Second); got != 1020*time.Millisecond {
		t.Errorf("it lasts %v", got)
	}
}

func TestAgreesComparesTheTermsOfAPromiseQ3(t *testing.T) {
	asked := Terms{Node: cluster.Node{ServerID: "a", Changed: 5, Lease: time.Second}, Voters: 7}
	for name, c := range map[string]struct {
		change func(*Terms)
		agrees bool
	}{
		"the same":        {change: func(*Terms) {}, agrees: true},
		"a longer lease":  {change: func(l *Terms) { l.Node.Lease++ }, agrees: true},
		"a shorter lease": {change: func(l *Terms) { l.Node.Lease-- }, agrees: false},
		"another disk":    {change: func(l *Terms) { l.Node.ServerID = "b" }, agrees: false},
		"another life":    {change: func(l *Terms) { l.Node.Changed++ }, agrees: false},
		"a death":         {change: func(l *Terms) { l.Node.Failed = true }, agrees: false},
		"other voters":    {change: func(l *Terms) { l.Voters++ }, agrees: false},
	} {
		logged := asked
		c.change(&logged)
		assert.Equal(t, c.agrees, Agrees(logged, asked), name)
	}
}

func TestEndangeredListsTheNodesThatAWriteAffectsQ2(t *testing.T) {
	st := &cluster.State{Nodes: map[string]cluster.Node{"a": {Name: "a", ServerID: "1"}}}
	join := func(name, server string) Write {
		return Write{Command: cluster.Command{Join: &cluster.Join{Name: name, ServerID: server}}}
	}
	for name, c := range map[string]struct {
		write Write
		want  []string
	}{
		"other voters":    {Write{ChangesVoters: true}, []string{EveryNode}},
		"a newer command": {Write{Unreadable: true}, []string{EveryNode}},
		"a death":         {Write{Command: cluster.Command{NodeDead: &cluster.NodeDead{Node: "a"}}}, []string{"a"}},
		"another disk":    {join("a", "2"), []string{"a"}},
		"the same disk":   {join("a", "1"), nil},
		"a new node":      {join("b", "2"), nil},
		"any other":       {Write{}, nil},
	} {
		assert.Equal(t, c.want, Endangered(c.write, func() *cluster.State { return st }), name)
	}
}
