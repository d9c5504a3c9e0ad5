package manual

import (
	"fmt"
	"regexp"
	"strings"
)

var link = regexp.MustCompile(`\[([^]\n]+(?:\n[^]\n]+)?)\]\([^)]+\)`)

// configPage makes a manual page of docs/config.md. Tables become lists, which suit a terminal.
func configPage(text string) string {
	_, text, _ = strings.Cut(text, "\n")
	text = link.ReplaceAllString(text, "$1")
	var page strings.Builder
	page.WriteString("# NAME\nearshot.yaml - the configuration of an Earshot node\n\n# DESCRIPTION\n")
	row := 0
	for line := range strings.Lines(text) {
		cells := strings.Split(strings.Trim(strings.TrimSpace(line), "|"), " | ")
		if !strings.HasPrefix(line, "|") {
			row = 0
			page.WriteString(strings.Replace(strings.Replace(line, "### ", "## ", 1), "## ", "# ", 1))
			continue
		}
		row++
		if row <= 2 { // the titles of the columns, and the line below them
			continue
		}
		term := "**" + strings.Trim(strings.TrimSpace(cells[0]), "`") + "**"
		if strings.Contains(cells[0], "`, `") {
			term = strings.TrimSpace(cells[0])
		}
		if len(cells) > 2 {
			term += " (" + strings.TrimSpace(cells[1]) + ")"
		}
		fmt.Fprintf(&page, "%s\n:   %s\n\n", term, strings.TrimSpace(cells[len(cells)-1]))
	}
	return page.String()
}
