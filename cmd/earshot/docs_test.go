//go:build !race

package main

import (
	"cmp"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/devtools/guide"
)

// pages are the pages of the manual, by path, with their text.
func pages(t *testing.T) map[string]string {
	t.Helper()
	return readPages(t, "../../*.md", "../../docs/*.md", "../../docs/internals/*.md", "../../*/DESIGN.md")
}

func readPages(t *testing.T, patterns ...string) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, pattern := range patterns {
		files, err := filepath.Glob(pattern)
		require.NoError(t, err)
		for _, file := range files {
			text, err := os.ReadFile(file)
			require.NoError(t, err)
			all[file] = string(text)
		}
	}
	require.GreaterOrEqual(t, len(all), 2, "no pages found")
	return all
}

var (
	fence    = regexp.MustCompile("(?s)```.*?```")
	codeSpan = regexp.MustCompile("`[^`\n]+`")
	heading  = regexp.MustCompile(`(?m)^#+ (.+)$`)
	link     = regexp.MustCompile(`\]\(([^)\s]+)\)`)

	// A heading that a release has linked to keeps its anchor when it is renamed.
	formerHeading = regexp.MustCompile(`(?m)^<a id="([a-z-]+)"></a>$`)
)

// anchors are what links to the page's headings can name, made as GitHub makes them.
func anchors(page string) []string {
	var all []string
	for _, m := range heading.FindAllStringSubmatch(fence.ReplaceAllString(page, ""), -1) {
		anchor := strings.Map(func(r rune) rune {
			switch {
			case r == ' ':
				return '-'
			case r == '-', r == '_', r >= 'a' && r <= 'z', r >= '0' && r <= '9':
				return r
			}
			return -1
		}, strings.ToLower(m[1]))
		all = append(all, anchor)
	}
	for _, m := range formerHeading.FindAllStringSubmatch(page, -1) {
		all = append(all, m[1])
	}
	return all
}

func TestLinksOfTheManualLeadSomewhere(t *testing.T) { checkLinks(t, pages(t)) }

// installManual installs the manual as the packages do, and returns its directory.
func installManual(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	out, err := exec.Command("sh", "-c", `package/pages "$0" && gzip -dc "$0/CHANGELOG.md.gz" >"$0/unpacked.md"`, dir).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	return dir
}

func TestLinksOfTheInstalledManualLeadSomewhere(t *testing.T) {
	dir := installManual(t)
	checkLinks(t, readPages(t, dir+"/*.md"))

	// Released programs print these names.
	for name := range strings.FieldsSeq("active-one.md cli-json.md config.md network.md operations.md recipes.md upgrading.md earshot.example.yaml earshot.service") {
		_, err := os.Stat(filepath.Join(dir, name))
		assert.NoError(t, err)
	}
}

func TestInstalledManualNeedsNoOtherFile(t *testing.T) {
	// No operator needs these targets: they are for developers, and for readers who doubt a figure.
	// The packages have the licence in their copyright file.
	allowed := map[string][]string{
		"README.md":  {"docs/internals/architecture.md", "docs/internals/contributing.md", "LICENSE"},
		"figures.md": {"docs/internals/benchmarks.md"},
	}
	// package/pages writes "in the source" for a link to a file that it does not install.
	notInstalled := regexp.MustCompile("`([^`]+)` in the source|(docs/internals/[a-z-]+\\.md)")
	for file, text := range readPages(t, installManual(t)+"/*.md") {
		page := filepath.Base(file)
		for _, m := range notInstalled.FindAllStringSubmatch(text, -1) {
			target := cmp.Or(m[1], m[2])
			if !slices.Contains(allowed[page], target) {
				t.Errorf("%s refers to %s, which is not installed: move the text into the manual", page, target)
			}
		}
	}
}

func TestMessagesNameOnlyInstalledPages(t *testing.T) {
	comment := regexp.MustCompile(`(?m)(^|\s)// .*`)
	forDevelopers := regexp.MustCompile(`_test\.go$|/e2e/|/devtools/`)
	for file, text := range sources(t) {
		if !forDevelopers.MatchString(file) && strings.Contains(comment.ReplaceAllString(text, ""), "docs/internals") {
			t.Errorf("%s sends operators to docs/internals, which is not installed", file)
		}
	}
}

func TestPagesThatTheSourceNamesExist(t *testing.T) {
	all := pages(t)
	named := regexp.MustCompile(`\bdocs/[a-z/-]+\.md`)
	for file, text := range sources(t) {
		for _, page := range named.FindAllString(text, -1) {
			assert.NotEmpty(t, all["../../"+page], "%s: there is no %s", file, page)
		}
	}
}

func checkLinks(t *testing.T, all map[string]string) {
	t.Helper()
	for file, text := range all {
		for _, m := range link.FindAllStringSubmatch(fence.ReplaceAllString(text, ""), -1) {
			target, anchor, _ := strings.Cut(m[1], "#")
			if strings.Contains(target, "://") {
				continue
			}
			to := file
			if target != "" {
				to = filepath.Join(filepath.Dir(file), target)
			}
			if _, err := os.Stat(to); err != nil {
				t.Errorf("%s: link to %s: %v", file, m[1], err)
			} else if anchor != "" && !slices.Contains(anchors(all[to]), anchor) {
				t.Errorf("%s: link to %s: no such heading", file, m[1])
			}
		}
	}
}

func TestTheReadmeLinksEachPage(t *testing.T) {
	all := pages(t)
	for file := range all {
		name := filepath.Base(file)
		switch filepath.Dir(file) {
		case "../../docs":
			if !strings.Contains(all["../../README.md"], "(docs/"+name+")") {
				t.Errorf("the README has no link to %s", name)
			}
		case "../../docs/internals":
			if name != "architecture.md" && !strings.Contains(all["../../docs/internals/architecture.md"], "("+name+")") {
				t.Errorf("architecture.md has no link to %s", name)
			}
		}
	}
}

func TestTheReadmeLinksTheUsualTasks(t *testing.T) {
	readme := pages(t)["../../README.md"]
	for _, task := range []string{
		"migrate a pair with HAProxy", "patch and reboot a node", "replace a dead node", "run a server in Docker",
		"set up on Proxmox", "get paged", "go back a release",
	} {
		if !strings.Contains(readme, "["+task+"](docs/") {
			t.Errorf("no link says how to %s", task)
		}
	}
}

func TestOlderReleasesHaveOnePage(t *testing.T) {
	version := regexp.MustCompile(`\s0\.[1-9]\d*\.0\b`)
	for file, text := range pages(t) {
		if !slices.Contains([]string{"upgrading.md", "CHANGELOG.md"}, filepath.Base(file)) && version.MatchString(text) {
			t.Errorf("%s names %q: move that to upgrading.md", file, version.FindAllString(text, -1))
		}
	}
}

func TestUsersSeeNoNumberOfAFormat(t *testing.T) {
	number := regexp.MustCompile(`(?i)\bformats?\s+\d+`)
	for file, text := range readPages(t, "../../*.md", "../../docs/*.md") {
		if number.MatchString(text) {
			t.Errorf("%s says %q: name the release", file, number.FindString(text))
		}
	}
}

// A renamed heading would otherwise show only in the long tests.
func TestSectionsThatTestsFollowExist(t *testing.T) {
	named := regexp.MustCompile(`(?:follow\("|recipeSection\("|heading: "|docs/)([a-z-]+\.md(?:#[^"\n]+)?)"`)
	for _, text := range sources(t) {
		for _, m := range named.FindAllStringSubmatch(text, -1) {
			guide.Read(t, "../../docs/"+m[1])
		}
	}
}

// code is what a page shows as code, one piece a line.
func code(page string) []string {
	var lines []string
	for _, block := range fence.FindAllString(page, -1) {
		lines = append(lines, strings.Split(block, "\n")...)
	}
	for _, span := range codeSpan.FindAllString(fence.ReplaceAllString(page, ""), -1) {
		lines = append(lines, strings.Trim(span, "`"))
	}
	return lines
}

func TestCommandsOfTheManualExist(t *testing.T) {
	root := (&app{stdout: io.Discard, stderr: io.Discard}).rootCommand()
	command := regexp.MustCompile(`\bearshot ([a-z]+)([^#;|&]*)`)
	flag := regexp.MustCompile(`--([a-z-]+)`)
	found := 0
	for file, text := range pages(t) {
		for _, line := range code(text) {
			for _, m := range command.FindAllStringSubmatch(line, -1) {
				found++
				if m[1] == "help" { // cobra adds it when it runs
					continue
				}
				i := slices.IndexFunc(root.Commands(), func(c *cobra.Command) bool { return c.Name() == m[1] })
				if i < 0 {
					t.Errorf("%s: %q: no such command", file, line)
					continue
				}
				cmd := root.Commands()[i]
				if sub, _, err := cmd.Find(strings.Fields(m[2])); err == nil {
					cmd = sub
				}
				for _, f := range flag.FindAllStringSubmatch(m[2], -1) {
					assert.NotNil(t, cmd.Flags().Lookup(f[1]), "%s: %q: no such flag", file, line)
				}
			}
		}
	}
	assert.NotZero(t, found, "the manual names no command")
}

// sources has every Go file of the module, by path.
func sources(t *testing.T) map[string]string {
	t.Helper()
	all := map[string]string{}
	for _, dir := range []string{"cmd", "coordinator", "e2e", "hashmode", "internal", "nft", "raftstore"} {
		err := filepath.WalkDir(filepath.Join("../..", dir), func(file string, _ os.DirEntry, err error) error {
			if err != nil || !strings.HasSuffix(file, ".go") {
				return err
			}
			text, err := os.ReadFile(file)
			all[file] = string(text)
			return err
		})
		require.NoError(t, err)
	}
	return all
}

var (
	declared = regexp.MustCompile(`(?m)^(?:func|type) (\w+)`)
	method   = regexp.MustCompile(`(?m)^func \(\w* ?\*?(\w+)\) (\w+)\(`)
	// goName is like leader.Client, applier.apply, netdevTable or Timing.
	goName   = regexp.MustCompile(`^(\w+\.\w+|[a-z]+[A-Z]\w*|[A-Z]+[a-z]\w*)$`)
	fileName = regexp.MustCompile(`\.(db|go|json|jsonl|md|yaml)$`)
)

// The pages about the inside name tests as proofs, and functions as places to look.
func TestGoNamesOfTheManualExist(t *testing.T) {
	names := map[string]bool{}
	for file, text := range sources(t) {
		dir := filepath.Base(filepath.Dir(file))
		for _, m := range declared.FindAllStringSubmatch(text, -1) {
			names[m[1]], names[dir+"."+m[1]] = true, true
		}
		for _, m := range method.FindAllStringSubmatch(text, -1) {
			names[m[1]+"."+m[2]] = true
		}
	}
	all := pages(t)
	for _, page := range []string{"architecture", "protocol"} {
		for _, piece := range code(all["../../docs/internals/"+page+".md"]) {
			if goName.MatchString(piece) && !fileName.MatchString(piece) && !names[piece] {
				t.Errorf("docs/internals/%s.md: there is no %s", page, piece)
			}
		}
	}
}

// foldersOfTheTree reads the tree of packages. A line begins with folders, and its indentation gives their parent.
func foldersOfTheTree(page string) map[string]bool {
	all, parents := map[string]bool{}, []string{""}
	for _, m := range regexp.MustCompile(`(?m)^( *)((?:\w+/ ?)+)(?: |$)`).FindAllStringSubmatch(page, -1) {
		depth := len(m[1]) / 2
		for name := range strings.FieldsSeq(m[2]) {
			parents = append(parents[:depth+1], filepath.Join(parents[depth], name))
			all[parents[depth+1]] = true
		}
	}
	return all
}

func TestThePackagesAreDocumented(t *testing.T) {
	tree := foldersOfTheTree(pages(t)["../../docs/internals/architecture.md"])
	for file := range sources(t) {
		dir := strings.TrimPrefix(filepath.Dir(file), "../../")
		if strings.HasSuffix(file, "_test.go") || strings.HasPrefix(dir, "e2e/") || strings.HasPrefix(dir, "internal/") {
			continue
		}
		assert.True(t, tree[dir], "docs/internals/architecture.md: package %s is missing", dir)
	}
	for dir := range tree {
		_, err := os.Stat(filepath.Join("../..", dir))
		assert.NoError(t, err, "docs/internals/architecture.md")
	}
}

// The page shows what `earshot status` prints: its example, and the words that it explains.
func TestTheStatusIsExplained(t *testing.T) {
	_, section, _ := strings.Cut(pages(t)["../../docs/operations.md"], "\n## Read the status\n")
	section, _, _ = strings.Cut(section, "\n## ")
	files, err := filepath.Glob("render/testdata/status/*.txt")
	require.NoError(t, err)
	var printed strings.Builder
	for _, file := range files {
		text, err := os.ReadFile(file)
		require.NoError(t, err)
		printed.Write(text)
	}
	_, example, _ := strings.Cut(section, "```text\n")
	example, _, found := strings.Cut(example, "```")
	assert.True(t, found, "the page has no example")
	for line := range strings.Lines(example) {
		if !strings.Contains(printed.String(), line) {
			t.Errorf("no status has the line %q", line)
		}
	}
	for _, text := range sources(t) { // warnings come from the agent
		printed.WriteString(text)
	}
	number := regexp.MustCompile(`[0-9][0-9:]*`)
	for line := range strings.Lines(section) {
		term := codeSpan.FindString(line)
		if !strings.HasPrefix(line, "| `") {
			continue
		}
		for _, words := range number.Split(strings.Trim(term, "`"), -1) {
			if !strings.Contains(printed.String(), strings.TrimSpace(words)) {
				t.Errorf("no status says %s", term)
			}
		}
	}
}
