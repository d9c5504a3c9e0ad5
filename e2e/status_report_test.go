package e2e

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/internal/devtools/testenv"
	"earshot/internal/text/secret"
)

// reportOf returns the files of a node's report by name.
func reportOf(t *testing.T, n *lab.Node) map[string]string {
	t.Helper()
	packed, err := gzip.NewReader(strings.NewReader(command(t, n, "report", "--config", n.ConfigFile(), "-")))
	require.NoError(t, err)
	files, archive := map[string]string{}, tar.NewReader(packed)
	for h, err := archive.Next(); !errors.Is(err, io.EOF); h, err = archive.Next() {
		text, unread := io.ReadAll(archive)
		require.NoError(t, errors.Join(err, unread))
		files[filepath.Base(h.Name)] = string(text)
	}
	return files
}

// n2 has secrets in checks and hooks that fail, and then a typo beside one.
func TestNoSecretLeavesItsNode(t *testing.T) {
	t.Parallel()
	testenv.Tool(t, "nft")
	const mark = "hunter2"
	checks := []map[string]any{
		{"http": "http://mon:hunter2@127.0.0.1:1/?token=hunter2"}, {"exec": "false -phunter2"}, {"exec": []string{"mysqladmin -phunter2"}},
		{"exec": "PGPASSWORD=hunter2 psql"}, {"process": "server --token hunter2"},
	}
	services := map[string]lab.Service{}
	for i := range checks {
		services[fmt.Sprint("s", i)] = web("sourceip", fmt.Sprint("tcp/", 80+i))
	}
	l := newLab(t, lab.Options{Nodes: 2, Services: services})
	n1, n2 := l.Nodes[0], l.Nodes[1]
	n1.Config.HTTP, n2.Config.HTTP = ":7441", ":7441"
	startAgents(t, l)
	n2.Config.Services = maps.Clone(n2.Config.Services)
	for i, check := range checks {
		s := n2.Config.Services[fmt.Sprint("s", i)]
		s.Check = check
		n2.Config.Services[fmt.Sprint("s", i)] = s
	}
	n2.Config.Hooks = map[string]string{"on_sick": "'curl -u hunter2'", "on_warning": "sh -c 'env >>" + n2.Path("env") + "; exit 1' hunter2"}
	require.NoError(t, n2.WriteConfig())
	command(t, n2, "reload")
	for i := range checks {
		awaitWarning(t, n1, fmt.Sprint("n2: cannot serve s", i), true)
	}
	awaitWarning(t, n1, "hook on_sick failed", true)
	files := reportOf(t, n2)
	for name, words := range map[string]string{
		"versions.txt": "Linux", "status.json": "cannot serve", "services.json": "s0", "check.txt": "n2", "events.jsonl": `"sick"`,
		"config.txt": "exec false [hidden]", "rules.txt": "table inet earshot", "stacks.txt": "lease.(*Holder).Run",
	} {
		testenv.Contains(t, files[name], words)
	}

	checks[0]["http"] = "https://mon:hunter2@127.0.0.1/"
	require.NoError(t, n2.WriteConfig())
	if r, _ := n2.Run("reload"); !strings.Contains(r.Stderr, "does not begin with http://") {
		t.Errorf("the operator is told: %+v", r)
	}
	for _, n := range l.Nodes {
		lab.Eventually(t, pageLimit, "the page and the hook have the error", func() (err error) {
			env, _ := os.ReadFile(n2.Path("env")) // the hook may not have run yet
			_, page, err := get(t.Context(), l.Clients[0].Namespace, "http://"+n.Port.Addr.String()+":7441/")
			if files["page, hook and log of "+n.Name] = page + string(env) + n.Log(); !strings.Contains(page, "services.s0.check.http") || !bytes.Contains(env, []byte("config_invalid")) {
				return fmt.Errorf("not yet: %w", err)
			}
			return nil
		})
	}
	require.NoError(t, n2.Kill())
	alone := reportOf(t, n2)
	testenv.Contains(t, alone["missing.txt"]+alone["events.jsonl"]+alone["config.txt"], "no status.json", `"start"`, "# errors at", "node: n2")
	if files["the report without an agent"] = fmt.Sprint(alone); !json.Valid([]byte(files["status.json"])) {
		t.Errorf("the status is no JSON: %s", files["status.json"])
	}
	for name, text := range files {
		for line := range strings.Lines(text) {
			if strings.Contains(line, mark) {
				t.Errorf("%s: %s", name, line)
			}
		}
	}
}

// The status shows these to the operator, so they are in the log, the events and the state of both nodes.
func TestAReportHidesWhatChecksSayAndExpect(t *testing.T) {
	t.Parallel()
	const mark = "hunter2"
	checks := []map[string]any{
		{"exec": []string{"sh", "-xc", "false -phunter2"}},
		{"exec": []string{"sh", "-c", "echo hunter2; sleep 60"}},
		{"exec": []string{"sh", "-c", "echo hunter2; kill $$"}},
		{"exec": "true", "expect": "/hunter2/"},
		{"http": "http://127.0.0.1:1/ping/hunter2"},
	}
	l := newLab(t, lab.Options{Nodes: 2})
	for _, n := range l.Nodes {
		n.Config.Hooks = map[string]string{"on_warning": "echo hunter2"}
		n.Config.Services = map[string]lab.Service{}
		for i, check := range checks {
			s := web("sourceip", fmt.Sprint("tcp/", 80+i))
			s.Check = check
			n.Config.Services[fmt.Sprint("s", i)] = s
		}
	}
	require.NoError(t, l.StartAll())
	n := l.Nodes[0]
	for _, reason := range []string{"s0: sh: exit status 1", "s1: sh did not end", "s2: sh: killed", "s3: its output"} {
		lab.Eventually(t, formLimit, reason, func() error {
			s, err := n.API.Status(t.Context())
			if !strings.Contains(fmt.Sprint(s.Warnings), "n2: cannot serve "+reason) {
				return errors.Join(err, fmt.Errorf("the warnings are %q", s.Warnings))
			}
			return nil
		})
	}
	command(t, n, "service", "add", "192.168.56.30", "80", "--name", "stored", "check=none", "--yes")
	command(t, n, "service", "set", "stored", `check={http: "http://127.0.0.1/hunter2", status: 200-499, expect: "/hunter2|/"}`, "--yes")
	files := reportOf(t, n)
	testenv.Contains(t, files["status.json"], "n2: cannot serve s0: sh: exit status 1, not 0: [hidden]")
	testenv.Contains(t, files["services.json"], `"expect": "[hidden]"`, "http://127.0.0.1/[hidden]")
	testenv.Contains(t, n.Log(), mark)
	files["the log"] = secret.InLog(n.ConfigFile())(n.Log()) // the lab has no journal

	require.NoError(t, n.Kill())
	events := filepath.Join(n.Config.DataDir, "events.jsonl")
	whole, err := os.ReadFile(events)
	require.NoError(t, err)
	require.NoError(t, os.WriteFile(events, append(whole, `{"reason":"sh: exit status 1, not 0: hunter2`...), 0o600))
	files["events after a power cut"] = reportOf(t, n)["events.jsonl"]
	for name, text := range files {
		for line := range strings.Lines(text) {
			if strings.Contains(line, mark) {
				t.Errorf("%s: %s", name, line)
			}
		}
	}
	r, err := n.Run("report", "--config", n.ConfigFile(), n.Path("report.tar.gz"))
	require.NoError(t, err)
	testenv.Contains(t, r.Stderr, "read it before you send it")
}
