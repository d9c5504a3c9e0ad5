package config

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// The tables of docs/config.md have every key of the program, and no other.
func TestEveryKeyIsDocumented(t *testing.T) {
	page, err := os.ReadFile("../../../docs/config.md")
	require.NoError(t, err)
	for section, keys := range map[string][]string{
		"The node": names(nodeKeys()), "Services": names(serviceKeys()),
		"Health checks": names(checkKeys()), "Hooks": names(hookKeys()),
	} {
		_, text, found := strings.Cut(string(page), "\n## "+section+"\n")
		require.True(t, found, "docs/config.md has no section %q", section)
		text, _, _ = strings.Cut(text, "\n## ")
		documented := firstColumn(text)
		for _, name := range keys {
			if name != "services" && !slices.Contains(documented, name) { // services has a section
				t.Errorf("docs/config.md, %s: %s is missing", section, name)
			}
		}
		for _, name := range documented {
			assert.Contains(t, keys, name, "a key in docs/config.md, %s", section)
		}
	}
}

func names[T any](keys []key[T]) []string {
	var all []string
	for _, k := range keys {
		all = append(all, k.name)
	}
	return all
}

// firstColumn has the names that stand as code in the first column of tables. Of a key
// with its value, `tcp: 127.0.0.1:80`, it has the key. Variables are in capitals.
func firstColumn(text string) []string {
	var found []string
	for line := range strings.Lines(text) {
		cells := strings.Split(line, "|")
		if len(cells) < 3 || cells[0] != "" {
			continue
		}
		for _, m := range regexp.MustCompile("`([a-z_]+)(:[^`]*)?`").FindAllStringSubmatch(cells[1], -1) {
			found = append(found, m[1])
		}
	}
	return found
}
