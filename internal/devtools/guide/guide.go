// Package guide reads the manual for the tests that run its commands.
package guide

import (
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
)

// Read returns the text of a page, or with "FILE#HEADING" the text of a section with its subsections.
func Read(t testing.TB, name string) string {
	t.Helper()
	file, heading, _ := strings.Cut(name, "#")
	page, err := os.ReadFile(file)
	require.NoError(t, err)
	if heading == "" {
		return string(page)
	}
	section, found := Sections(string(page))[heading]
	if !found {
		t.Fatalf("%s has no section %q", file, heading)
	}
	return section
}

// Sections divides a page at its headings of the second level. The text before the first has the heading "".
func Sections(page string) map[string]string {
	parts := strings.Split(page, "\n## ")
	sections := map[string]string{"": parts[0]}
	for _, part := range parts[1:] {
		heading, text, _ := strings.Cut(part, "\n")
		sections[heading] += text
	}
	return sections
}

// A Block is a fenced block of code.
type Block struct{ Language, Text string }

var (
	fence    = regexp.MustCompile("(?s)```(\\w*)\n(.*?)```")
	fileHead = regexp.MustCompile(`^(#!|# /|# \w+: \S+\n)`)
	prompt   = regexp.MustCompile(`^\w+\$ `)
	comment  = regexp.MustCompile(`(^|\s)#.*`)
)

// Blocks returns the blocks of a text, in their order.
func Blocks(text string) (all []Block) {
	for _, m := range fence.FindAllStringSubmatch(text, -1) {
		all = append(all, Block{Language: m[1], Text: m[2]})
	}
	return all
}

// BlockWith returns the first block of a page or section that has some words.
func BlockWith(t testing.TB, name, words string) Block {
	t.Helper()
	for _, b := range Blocks(Read(t, name)) {
		if strings.Contains(b.Text, words) {
			return b
		}
	}
	t.Fatalf("%s has no block with %q", name, words)
	return Block{}
}

// Commands returns what a reader types, without prompts, sudo and comments. A block has commands unless it is
// marked as output or as a file, so none is overlooked.
func (b Block) Commands() (commands []string) {
	isData := slices.Contains([]string{"text", "yaml", "json", "ini", "nginx"}, b.Language)
	if isData || fileHead.MatchString(b.Text) {
		return nil
	}
	for line := range strings.Lines(b.Text) {
		if b.Language == "console" && !prompt.MatchString(line) {
			continue
		}
		line = prompt.ReplaceAllString(line, "")
		line = comment.ReplaceAllString(line, "")
		line = strings.TrimSpace(strings.ReplaceAll(line, "sudo ", ""))
		if line != "" {
			commands = append(commands, line)
		}
	}
	return commands
}
