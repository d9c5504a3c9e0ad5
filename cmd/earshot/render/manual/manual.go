// Package manual writes the manual pages: one for each command by cobra/doc, and earshot.yaml(5) from
// docs/config.md.
package manual

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/cpuguy83/go-md2man/v2/md2man"
	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
	"github.com/spf13/pflag"
)

// Write writes all pages into dir. config is the text of docs/config.md. It turns the texts of the
// commands into Markdown, so root is of no other use afterwards.
func Write(root *cobra.Command, config, dir, version string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	list := commandList(root) // first: cobra/doc sorts the commands by name
	toMarkdown(root)
	root.Long += list
	root.Use += " COMMAND"
	header := doc.GenManHeader{Section: "8", Source: "Earshot " + version, Manual: "Earshot"}
	if err := doc.GenManTree(root, &header, dir); err != nil {
		return err
	}
	title := fmt.Sprintf("%% EARSHOT.YAML 5 \"\" %q %q\n", header.Source, header.Manual)
	return os.WriteFile(filepath.Join(dir, "earshot.yaml.5"), md2man.Render([]byte(title+configPage(config))), 0o644)
}

// commandList has the commands in the groups of the help. cobra/doc does not know groups.
func commandList(root *cobra.Command) string {
	var page strings.Builder
	page.WriteString("\n\n# COMMANDS\n")
	for _, group := range append(root.Groups(), &cobra.Group{Title: "Other commands"}) {
		fmt.Fprintf(&page, "### %s\n", strings.TrimSuffix(group.Title, ":"))
		for _, c := range root.Commands() {
			if c.GroupID == group.ID && c.IsAvailableCommand() {
				fmt.Fprintf(&page, "**%s**\n:   %s\n\n", c.Name(), escape(c.Short))
			}
		}
	}
	page.WriteString("# FILES\n/etc/earshot/earshot.yaml\n:   The node's config: see **earshot.yaml**(5)\n")
	return page.String()
}

// toMarkdown prepares the plain texts of a command and its subcommands: cobra/doc reads them as Markdown.
func toMarkdown(c *cobra.Command) {
	var long strings.Builder
	inTable := false
	for line := range strings.Lines(cmp.Or(c.Long, c.Short) + "\n") {
		indented := strings.HasPrefix(line, "  ") // its columns must stay as they are
		if indented != inTable {
			long.WriteString("\n")
		}
		inTable = indented
		if inTable {
			long.WriteString("    " + line)
		} else {
			long.WriteString(escape(line))
		}
	}
	c.Long, c.DisableAutoGenTag = long.String(), true
	c.Flags().VisitAll(func(f *pflag.Flag) { f.Usage = escape(f.Usage) })
	for _, sub := range c.Commands() {
		toMarkdown(sub)
	}
}

// escape keeps Markdown from reading anything into a text.
func escape(text string) string {
	return strings.NewReplacer(`\`, `\\`, "*", `\*`, "_", `\_`, "`", "\\`", "<", `\<`, "[", `\[`).Replace(text)
}
