package main

import (
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/raftstore"
)

func TestThePackageRefusesAnUpgradeThatSkipsARelease(t *testing.T) {
	const previous = "v" + raftstore.PreviousRelease
	runs := func(version string) api.NodeStatus {
		return api.NodeStatus{Alive: true, Version: version, Problems: []string{`it says "alive":true "version":"v0.1.0"`}}
	}
	for name, c := range map[string]struct {
		call, installed string
		nodes           []api.NodeStatus // none: the agent does not answer
		active, refused bool
	}{
		"the previous release":       {call: "upgrade", installed: previous, nodes: []api.NodeStatus{runs(previous), runs(previous + "+2b89867")}},
		"later ones":                 {call: "upgrade", installed: "v0.10.0", nodes: []api.NodeStatus{runs("v0.9.0"), runs("v1.2.0")}},
		"an older release":           {call: "upgrade", installed: "v0.7.0", nodes: []api.NodeStatus{runs("v0.7.0")}, refused: true},
		"an older one, with rpm":     {call: "2", installed: "v0.5.0", nodes: []api.NodeStatus{runs("v0.5.0")}, refused: true},
		"one without a number":       {call: "upgrade", installed: "devel", nodes: []api.NodeStatus{{Alive: true}}, refused: true},
		"an older peer":              {call: "upgrade", installed: previous, nodes: []api.NodeStatus{runs(previous), runs("v0.7.0")}, refused: true},
		"an older peer is down":      {call: "upgrade", installed: previous, nodes: []api.NodeStatus{runs(previous), {Version: "v0.7.0"}}},
		"an older agent is starting": {call: "upgrade", installed: "v0.7.0", active: true, refused: true},
		"an older agent is stopped":  {call: "upgrade", installed: "v0.7.0"},
		"a first installation":       {call: "1", installed: "v0.7.0", active: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			write := func(name, text string) {
				require.NoError(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o755))
			}
			write("earshot", "#!/bin/sh\nif [ $1 = version ]; then echo earshot "+c.installed+", go1.27; else cat "+dir+"/status; fi\n")
			write("systemctl", "#!/bin/sh\n"+map[bool]string{true: "echo active", false: "echo inactive; exit 3"}[c.active]+"\n")
			if c.nodes != nil {
				status, err := json.MarshalIndent(api.Status{Nodes: c.nodes}, "", "  ")
				require.NoError(t, err)
				write("status", string(status))
			}
			script := exec.CommandContext(t.Context(), "sh", "package/before-install", c.call, "0.0.0")
			script.Env = []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
			out, err := script.CombinedOutput()
			require.Equal(t, c.refused, err != nil, "%s", out)
			if c.refused {
				assert.Regexp(t, "upgrade all nodes to "+raftstore.PreviousRelease+" first.*stop the agents on all nodes", string(out))
			}
		})
	}
}
