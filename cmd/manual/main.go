// Command manual writes the manual pages: one for each command, from its help text, and
// earshot.yaml(5) from docs/config.md. Tests hold both against the program.
//
//	go run ./cmd/manual DIR [VERSION]
package main

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/cpuguy83/go-md2man/v2/md2man"
)

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "manual:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) == 0 {
		return errors.New("name the folder for the pages")
	}
	version := strings.Join(args[1:], " ")
	if err := os.MkdirAll(args[0], 0o755); err != nil {
		return err
	}
	texts, err := filepath.Glob("cmd/earshot/testdata/help/*.txt")
	if err != nil || len(texts) == 0 {
		return errors.New("run it in the folder with go.mod")
	}
	overview, err := os.ReadFile("cmd/earshot/testdata/help/earshot.txt")
	if err != nil {
		return err
	}
	pages := map[string]string{}
	for _, file := range texts {
		text, err := os.ReadFile(file)
		if err != nil {
			return err
		}
		name := "earshot-" + strings.TrimSuffix(filepath.Base(file), ".txt")
		if name == "earshot-earshot" {
			name = "earshot"
		}
		pages[name+".8"] = commandPage(name, string(text), string(overview))
	}
	config, err := os.ReadFile("docs/config.md")
	if err != nil {
		return err
	}
	pages["earshot.yaml.5"] = configPage(string(config))
	for name, page := range pages {
		title, section := name[:len(name)-2], name[len(name)-1:]
		head := fmt.Sprintf("%s %s \"\" \"Earshot %s\" \"Earshot\"\n====\n\n", title, section, version)
		if err := os.WriteFile(filepath.Join(args[0], name), md2man.Render([]byte(head+page)), 0o644); err != nil {
			return err
		}
	}
	return nil
}

var (
	heading = regexp.MustCompile(`(?m)^([A-Z][\w ']*):$`)
	link    = regexp.MustCompile(`\[([^]\n]+(?:\n[^]\n]+)?)\]\([^)]+\)`)
)

// sections have the titles that manual pages usually have.
func sections() map[string]string {
	return map[string]string{"Usage": "SYNOPSIS", "Flags": "OPTIONS", "Additional Commands": "OTHER COMMANDS"}
}

// commandPage is the help of a command as a manual page, in Markdown. overview is the help of the
// program, which has each command in a few words.
func commandPage(name, help, overview string) string {
	short, rest, _ := strings.Cut(help, "\n")
	own := regexp.MustCompile(`(?m)^  ` + strings.TrimPrefix(name, "earshot-") + ` +(.+)$`).FindStringSubmatch(overview)
	if name != "earshot" && own != nil && own[1] != short { // the help begins with a longer text
		short, rest = own[1], help
	}
	var page strings.Builder
	fmt.Fprintf(&page, "# NAME\n%s - %s\n", name, escape(short))
	if rest = strings.TrimLeft(rest, "\n"); !heading.MatchString(strings.SplitN(rest, "\n", 2)[0]) {
		page.WriteString("\n# DESCRIPTION\n")
	}
	inside := false // a section whose lines stand as they are
	for line := range strings.Lines(rest) {
		switch title := heading.FindStringSubmatch(line); {
		case title != nil:
			inside = true
			fmt.Fprintf(&page, "\n# %s\n\n", cmp.Or(sections()[title[1]], strings.ToUpper(title[1])))
		case inside:
			page.WriteString("    " + line)
		default:
			page.WriteString(escape(line))
		}
	}
	page.WriteString("\n# SEE ALSO\n**earshot**(8), **earshot.yaml**(5)\n")
	return page.String()
}

// escape keeps Markdown from reading anything into a text.
func escape(text string) string {
	return strings.NewReplacer("*", `\*`, "_", `\_`, "`", "\\`", "<", `\<`, "[", `\[`).Replace(text)
}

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
		if row++; row <= 2 { // the titles of the columns, and the line below them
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
