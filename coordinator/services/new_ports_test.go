package services

import (
	"strings"
	"testing"

	"earshot/coordinator/api"
	"earshot/raftstore/cluster"
)

func TestANewPortWithoutACheckIsNamed(t *testing.T) {
	withCheck := func(kind, target string) cluster.Definition {
		return cluster.Definition{Checks: []cluster.Check{{Kind: kind, Target: target}}}
	}
	for _, c := range []struct {
		port    string
		service cluster.Definition
		from    source
		want    string
	}{
		{"udp/53", cluster.Definition{}, fromCommand, "`earshot service set web 'check=[{socket: udp/53}]'`"},
		{"tcp/90-99", withCheck("socket", "tcp/81"), fromCommand, "'check=[{socket: tcp/81}, {socket: tcp/90}]'"},
		{"tcp/90", withCheck("http", "http://localhost/it's"), fromCommand, `it'\''s`},
		{"tcp/90", withCheck("socket", "udp/90"), fromFile, "`check: [{socket: udp/90}, {socket: tcp/90}]` in the file"},
		{"tcp/90", cluster.Definition{LocalCheck: true}, fromCommand, "each node's config file"},
		{"esp", cluster.Definition{}, fromCommand, "`exec` or `process`"},
		{"tcp/90", cluster.Definition{Follows: "db"}, fromCommand, ""},
		{"tcp/90", cluster.Definition{RoleBy: cluster.RoleByHook}, fromCommand, ""},
		{"tcp/90-99", withCheck("tcp", "[::1]:95"), fromCommand, ""},
		{"tcp/80", withCheck("http", "http://this-node/"), fromCommand, ""},
		{"tcp/443", withCheck("https", "https://this-node/"), fromCommand, ""},
		{"udp/53", withCheck("dns", "127.0.0.1"), fromCommand, ""},
		{"tcp/25", withCheck("banner", "smtp"), fromCommand, ""},
	} {
		was, is := c.service, c.service
		was.Ports = []string{"tcp/81"}
		is.Name, is.Ports = "web", []string{"tcp/81", c.port}
		p := api.ApplyPlan{Services: make([]api.ServiceChange, 1), Effects: []cluster.ServiceChange{{Was: &was, Definition: &is}}}
		got := strings.Join(withPortNotes(p, c.from).Services[0].Notes, "\n")
		if !strings.Contains(got, c.want) || c.want == "" && got != "" {
			t.Errorf("%s with %v: %q, want %q", c.port, is.Checks, got, c.want)
		}
	}
}
