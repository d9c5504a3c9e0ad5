package main

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/cmdtest"
	"earshot/coordinator/status/warning"
)

// The list of codes in docs/warnings.md comes from the table. -update writes them.
func TestThePageOfWarningsIsCurrent(t *testing.T) {
	const file, mark = "../../docs/warnings.md", "<!-- The rest is generated: go test ./cmd/earshot -run PageOfWarnings -update -->\n"
	page, err := os.ReadFile(file)
	require.NoError(t, err)
	intro, _, _ := strings.Cut(string(page), mark)
	want := intro + mark + "\n| code | severity | clients affected | meaning |\n| --- | --- | --- | --- |\n"
	for _, k := range warning.Kinds() {
		summary, _, _ := strings.Cut(k.Meaning, ". ")
		want += fmt.Sprintf("| `%s` | %s | %s | %s |\n", k.Code, k.Severity, k.Clients, strings.TrimSuffix(summary, "."))
	}
	if *cmdtest.Updating {
		require.NoError(t, os.WriteFile(file, []byte(want), 0o644))
	} else if string(page) != want {
		t.Errorf("%s differs from the table of warnings: go test ./cmd/earshot -run PageOfWarnings -update", file)
	}
}

func TestHelpExplainsEveryCode(t *testing.T) {
	help := func(topic string) (string, int) {
		var out strings.Builder
		code := (&app{stdout: &out, stderr: &out}).run(t.Context(), []string{"help", topic})
		return strings.Join(strings.Fields(out.String()), " "), code
	}
	list, _ := help("warnings")
	for _, k := range warning.Kinds() {
		for _, topic := range []string{k.Code, "[" + k.Code + "]", strings.ToUpper(strings.ReplaceAll(k.Code, "_", "-"))} {
			if text, code := help(topic); code != exitDone || !strings.Contains(text, k.Meaning+" "+k.Remedy) {
				t.Errorf("help %s: exit status %d: %s", topic, code, text)
			}
		}
		if !strings.Contains(list, " "+k.Code+" ") {
			t.Errorf("the list lacks %s", k.Code)
		}
	}
	if text, code := help("disk_ful"); code != exitMisuse || !strings.Contains(text, "earshot help warnings") {
		t.Errorf("an unknown code: exit status %d: %s", code, text)
	}
}
