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
		{port: "udp/53", from: fromCommand, want: "`earshot service set web check+='{socket: udp/53}'`"},
		{port: "tcp/90-99", service: withCheck("socket", "tcp/81"), from: fromCommand, want: "check+='{socket: tcp/90}'"},
		{port: "tcp/90", service: withCheck("socket", "udp/90"), from: fromFile, want: "`[{socket: tcp/90}]` to the service's checks in the file"},
		{port: "tcp/90", service: cluster.Definition{LocalCheck: true}, from: fromCommand, want: "each node's config file"},
		{port: "esp", from: fromCommand, want: "`exec` or `process`"},
		{port: "tcp/90", service: cluster.Definition{Follows: "db"}, from: fromCommand},
		{port: "tcp/90", service: cluster.Definition{RoleBy: cluster.RoleByHook}, from: fromCommand},
		{port: "tcp/90-99", service: withCheck("tcp", "[::1]:95"), from: fromCommand},
		{port: "tcp/80", service: withCheck("http", "http://this-node/"), from: fromCommand},
		{port: "tcp/443", service: withCheck("https", "https://this-node/"), from: fromCommand},
		{port: "udp/53", service: withCheck("dns", "127.0.0.1"), from: fromCommand},
		{port: "tcp/25", service: withCheck("banner", "smtp"), from: fromCommand},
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
