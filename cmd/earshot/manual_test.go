package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/pflag"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/cmdtest"
	"earshot/cmd/earshot/render/manual"
)

// The manual has a page for each command, with every word of its help.
func TestManualPages(t *testing.T) {
	cmdtest.ClearEnv(t)
	dir := t.TempDir()
	config, err := os.ReadFile("../../docs/config.md")
	require.NoError(t, err)
	require.NoError(t, manual.Write(new(app).rootCommand(), string(config), dir, "1.2.3"))
	want := map[string][]string{
		"earshot.8":      {".SS Look at the cluster\n", ".SS Manage this machine's part\n", `"Earshot 1.2.3"`},
		"earshot.yaml.5": {".TH EARSHOT.YAML 5", "earshot.yaml - the configuration", "restart_lease", "on_gain"},
	}
	for _, c := range new(app).rootCommand().Commands() {
		want["earshot.8"] = append(want["earshot.8"], c.Short)
		texts := append(strings.Split(c.Long+"\n"+c.Example, "\n"), c.Short, c.Use)
		c.Flags().VisitAll(func(f *pflag.Flag) { texts = append(texts, "--"+f.Name, f.Usage) })
		want["earshot-"+c.Name()+".8"] = texts
	}
	plain := strings.NewReplacer(`\-`, "-", `\&`, "", `\\`, `\`)
	for name, texts := range want {
		page, err := os.ReadFile(filepath.Join(dir, name))
		require.NoError(t, err)
		for _, text := range texts {
			if !strings.Contains(plain.Replace(string(page)), text) {
				t.Errorf("%s: %q is missing", name, text)
			}
		}
	}
}
