package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPages(t *testing.T) {
	dir := t.TempDir()
	t.Chdir("../..")
	if err := run([]string{dir, "1.2.3"}); err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string][]string{
		"earshot.8":        {`.SH NAME`, `earshot \- Servers share one IP address`, `.SH Look at the cluster`, `.SH Manage this machine's part`},
		"earshot-status.8": {`"Earshot 1.2.3"`, `earshot\-status \- Show the nodes`, `.SH SYNOPSIS`, `.SH OPTIONS`, `\-\-watch`},
		"earshot-import.8": {`earshot\-import \- Make a config`, `.SH DESCRIPTION`, `It changes and starts nothing`, `.SH EXAMPLES`},
		"earshot.yaml.5":   {`restart_lease`, `How long the cluster waits for an agent that restarts`, `on_gain`},
	} {
		page, err := os.ReadFile(filepath.Join(dir, name))
		if err != nil {
			t.Fatal(err)
		}
		text := strings.ReplaceAll(strings.ToUpper(string(page)), `\-`, "-")
		for _, w := range want {
			if !strings.Contains(text, strings.ReplaceAll(strings.ToUpper(w), `\-`, "-")) {
				t.Errorf("%s: %q is missing in\n%s", name, w, page)
			}
		}
	}
}
