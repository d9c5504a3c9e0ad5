package server

import (
	"fmt"
	"strings"
	"testing"

	"earshot/raftstore/cluster"
)

func TestWhichNodesMayLeave(t *testing.T) {
	// A word for each node, from n1 on, which leaves: it votes, has failed, restarts, is out, sick or a witness.
	for nodes, want := range map[string]string{
		"v":             "it is the last node",
		"v w":           "it is the last node",
		"w v":           "",
		"v -":           "",
		"- v":           "",
		"v f":           "no other node is up",
		"v r":           "no other node is up",
		"v o":           "no other node is up",
		"v s":           "no other node can serve web",
		"vs s":          "",
		"v v v":         "",
		"v v vf":        "would lose its quorum without n3",
		"v v vr":        "would lose its quorum without n3",
		"vw v vf":       "would lose its quorum without n3",
		"- v v vf":      "",
		"v v v v vf":    "",
		"v v v vf vf":   "would lose its quorum without n4 and n5",
		"v vo vw":       "no other node is up",
		"vo v v v v ff": "",
	} {
		st := cluster.NewState()
		st.Services["web"] = cluster.Service{}
		var servers []cluster.Server
		for i, word := range strings.Fields(nodes) {
			is := func(letter string) bool { return strings.Contains(word, letter) }
			n := cluster.Node{Name: fmt.Sprint("n", i+1), ServerID: fmt.Sprint(i), Failed: is("f"), Out: is("o"), Witness: is("w")}
			if is("r") {
				n.RestartLease = 1
			}
			if is("s") {
				n.NotReady = map[string]string{"web": "its check fails"}
			}
			st.Nodes[n.Name] = n
			servers = append(servers, cluster.Server{ID: n.ServerID, Voter: is("v")})
		}
		if err := checkRemoval(st, servers, "n1"); (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%q: %v, want %q", nodes, err, want)
		}
	}
}
