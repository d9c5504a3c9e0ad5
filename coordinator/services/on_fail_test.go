package services

import (
	"testing"

	"earshot/raftstore/cluster"
)

func TestOnFailOfAFileThatHasNone(t *testing.T) {
	const older, current = 5, cluster.CommandFormat
	for name, tt := range map[string]struct {
		inFile, have string
		reads        int
		want         string
		differs      bool
	}{
		"a new service":                         {reads: current, want: "move_udp", differs: true},
		"a new service beside an older version": {reads: older, want: "drain", differs: true},
		"a new service that drains":             {inFile: "drain", reads: current, want: "drain", differs: true},
		"stored by an older version":            {have: "drain", reads: current, want: "drain"},
		"an older version has joined":           {have: "move_udp", reads: older, want: "move_udp"},
		"cut was deleted from the file":         {have: "cut", reads: current, want: "move_udp", differs: true},
		"the file asks for the new value":       {inFile: "move_udp", have: "drain", reads: current, want: "move_udp", differs: true},
	} {
		st := cluster.NewState()
		st.Nodes["a"], st.Nodes["b"] = cluster.Node{Name: "a", Reads: current}, cluster.Node{Name: "b", Reads: tt.reads}
		if tt.have != "" {
			st.Services["web"] = cluster.Service{Definition: cluster.Definition{Name: "web", OnFail: tt.have}}
		}
		file := []cluster.Definition{{Name: "web", OnFail: tt.inFile}}
		if got, problems := filled(st, file)[0].OnFail, Problems(st, file); got != tt.want || (len(problems) > 0) != tt.differs {
			t.Errorf("%s: %q with problems %q, want %q", name, got, problems, tt.want)
		}
	}
}
