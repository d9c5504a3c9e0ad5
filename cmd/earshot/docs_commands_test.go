//go:build !race

package main

import (
	"path/filepath"
	"strings"
	"testing"

	"earshot/internal/devtools/guide"
)

// singledOut lists the sections whose tests know each command. If the number changes, extend the test.
var singledOut = map[string]struct {
	commands int
	tests    []string
}{
	"README.md#":                   {5, []string{"TestTheReadme", "TestMakeInstall", "TestMakeDemo"}}, // CI runs make test
	"tutorial.md#Install":          {1, nil},                                                          // CI runs make packages
	"containers.md#Kubernetes":     {7, []string{"TestKubernetes"}},
	"scale.md#Scale out with ECMP": {3, []string{"TestECMPWithStaticRoutes"}},

	"from-keepalived.md#Migrate":  {2, []string{"TestFromKeepalivedWithHAProxy"}},
	"from-keepalived.md#Rollback": {2, []string{"TestFromKeepalivedWithHAProxy"}},

	"web.md#Caddy":                        {2, []string{"TestTheRecipeForCaddy"}},
	"databases.md#MariaDB with a replica": {3, []string{"TestTheRecipeForMariaDB"}},

	"network.md#Interfaces":                 {1, []string{"TestTheRoutesForRepliesCanBeStored"}},
	"platforms.md#Firewalls of hypervisors": {2, nil}, // the page says that those for OpenStack are not tried
}

// The tests that run the commands take minutes and need root. This one only looks whether they name each section.
func TestEveryCommandOfTheGuidesHasATest(t *testing.T) {
	code := sources(t)
	var e2e strings.Builder
	for file, text := range code {
		if strings.HasPrefix(file, "../../e2e/") {
			e2e.WriteString(text)
		}
	}
	followed := func(name string) bool { return strings.Contains(e2e.String(), `follow("`+name+`")`) }
	runs := func(page, heading, language string) bool {
		switch language {
		case "console":
			return followed(page) || followed(page+"#"+heading)
		case "sh":
			return strings.Contains(code["../../e2e/manual_commands_test.go"], `"`+page+`":`)
		}
		return strings.Contains(code["../../e2e/manual_recipes_test.go"], `heading: "`+page+"#"+heading+`"`)
	}

	for file, text := range pages(t) {
		page := filepath.Base(file)
		isGuide := page == "README.md" || filepath.Dir(file) == "../../docs"
		if !isGuide {
			continue
		}
		for heading, section := range guide.Sections(text) {
			var left []string
			for _, block := range guide.Blocks(section) {
				if !runs(page, heading, block.Language) {
					left = append(left, block.Commands()...)
				}
			}
			known := singledOut[page+"#"+heading].commands
			if len(left) != known {
				t.Errorf("%s#%s: %d of these commands have a test: %q. See docs/internals/contributing.md#the-manual", page, heading, known, left)
			}
		}
	}
	for section, s := range singledOut {
		for _, test := range s.tests {
			if !strings.Contains(e2e.String(), "func "+test+"(") {
				t.Errorf("%s: there is no %s", section, test)
			}
		}
	}
}
