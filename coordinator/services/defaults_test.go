package services

import (
	"testing"

	"earshot/raftstore/cluster"
)

func TestOnFailOfAFileThatHasNone(t *testing.T) {
	for name, tt := range map[string]struct {
		inFile, have string
		want         string
		differs      bool
	}{
		"a new service":                   {want: "move_udp", differs: true},
		"a new service that drains":       {inFile: "drain", want: "drain", differs: true},
		"stored by an older version":      {have: "drain", want: "drain"},
		"cut was deleted from the file":   {have: "cut", want: "move_udp", differs: true},
		"the file asks for the new value": {inFile: "move_udp", have: "drain", want: "move_udp", differs: true},
	} {
		st := cluster.NewState()
		if tt.have != "" {
			st.Services["web"] = cluster.Service{Definition: cluster.Definition{Name: "web", OnFail: tt.have}}
		}
		file := []cluster.Definition{{Name: "web", OnFail: tt.inFile}}
		if got, problems := filled(st, file)[0].OnFail, WarningsOf("", st, File{Services: file}); got != tt.want || (len(problems) > 0) != tt.differs {
			t.Errorf("%s: %q with problems %v, want %q", name, got, problems, tt.want)
		}
	}
}
