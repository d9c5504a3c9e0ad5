package services

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/raftstore/cluster"
)

// A file without quorum_loss leaves it to the cluster.
func TestQuorumLossOfAFileThatHasNone(t *testing.T) {
	for name, tt := range map[string]struct {
		inFile, have string
		reads        int
		want         string
	}{
		"a new service":                          {reads: cluster.CommandFormat, want: cluster.QuorumLossSurvive},
		"a new service beside an older version":  {reads: 4, want: cluster.QuorumLossFence},
		"the service is there":                   {have: cluster.QuorumLossFence, reads: cluster.CommandFormat, want: cluster.QuorumLossFence},
		"the service is there, the file has one": {inFile: cluster.QuorumLossSurvive, have: cluster.QuorumLossFence, reads: cluster.CommandFormat, want: cluster.QuorumLossSurvive},
	} {
		st := cluster.NewState()
		st.Nodes["a"] = cluster.Node{Name: "a", Reads: tt.reads}
		if tt.have != "" {
			st.Services["web"] = cluster.Service{Definition: cluster.Definition{Name: "web", QuorumLoss: tt.have}}
		}
		got := filled(st, []cluster.Definition{{Name: "web", QuorumLoss: tt.inFile}})
		assert.Equal(t, tt.want, got[0].QuorumLoss, name)
	}
}
