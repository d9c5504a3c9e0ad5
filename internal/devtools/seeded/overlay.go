package main

import (
	"crypto/sha256"
	"embed"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// added has the files that Go's packages gain, each in the directory of its package.
//
//go:embed added
var added embed.FS

// An edit replaces the first old that follows after, in a file of Go's source.
type edit struct{ file, after, old, new string }

// fixedHashKey is word i of the key of all maps.
const fixedHashKey = "(uint64(i) + 1) * 0x9e3779b97f4a7c15"

var edits = []edit{
	// One goroutine of a bubble runs at a time. The seed picks the next one.
	{"runtime/synctest.go", "", "type synctestBubble struct {", "type synctestBubble struct { turns turns;"},
	{"runtime/synctest.go", "", "bubble.now = synctestBaseTime", "bubble.now = synctestBaseTime; bubble.turns.start(gp)"},
	{"runtime/synctest.go", "\nfunc synctestRun(", "runqput(", "bubblePut("},
	{"runtime/proc.go", "\nfunc ready(", "runqput(", "bubblePut("},
	{"runtime/proc.go", "\nfunc newproc(", "runqput(", "bubblePut("},
	{"runtime/proc.go", "\nfunc park_m(", "\n\tschedule()", "\n\tbubble.endTurn(gp); schedule()"},
	{"runtime/proc.go", "\nfunc goexit0(", "gdestroy(gp)", "gp.bubble.endTurn(gp); gdestroy(gp)"},

	// The seed decides select and the timers of one instant. select arms its timers in the order of
	// their addresses, so they are sorted by their random number instead.
	{"runtime/select.go", "\nfunc selectgo(", "cheaprandn(", "bubbleRandn("},
	{"runtime/select.go", "\nfunc (c *hchan) sortkey(", "{", "{ if t := c.timer; t != nil && t.isFake { return uintptr(t.rand) };"},
	{"runtime/time.go", "", "t.rand = cheaprand()", ""},
	{"runtime/time.go", "\nfunc timeSleep(", "t.isFake = true", "t.isFake = true; t.rand = uint32(bubbleRand())"},
	{"runtime/time.go", "\nfunc newTimer(", "t.isFake = true", "t.isFake = true; t.rand = uint32(bubbleRand())"},

	// It also decides the order of maps, and random numbers.
	{"runtime/rand.go", "\nfunc rand(", "{", "{ if b := getg().bubble; b != nil { return b.turns.peek() };"},
	{"internal/runtime/maps/runtime_alg.go", "\nfunc AlgInit(", "bootstrapRand()", fixedHashKey},
	{"internal/runtime/maps/runtime_alg.go", "\nfunc initAlgAES(", "bootstrapRand()", fixedHashKey},
	{"math/rand/rand.go", "", " runtime.rand\n", " runtime.bubbleRand\n"},
	{"math/rand/v2/rand.go", "", " runtime.rand\n", " runtime.bubbleRand\n"},
	{"os/tempfile.go", "", " runtime.rand\n", " runtime.bubbleRand\n"},

	// A mutex changes its order after 1 ms of real time, and other bubbles may hold it.
	{"internal/sync/mutex.go", "", "starvationThresholdNs = 1e6", "starvationThresholdNs = 1e18"},
	{"internal/sync/mutex.go", "", "type Mutex struct {", "type Mutex struct { holder uintptr;"},
	{"internal/sync/mutex.go", "", "*Mutex) Lock(", "*Mutex) lock("},
	{"internal/sync/mutex.go", "", "*Mutex) TryLock(", "*Mutex) tryLock("},
	{"internal/sync/mutex.go", "", "*Mutex) Unlock(", "*Mutex) unlock("},

	// A context cancels its children in the order of their addresses.
	{"context/context.go", "", "children map[canceler]struct{}", "children map[canceler]uint64"},
	{"context/context.go", "", "make(map[canceler]struct{})", "make(map[canceler]uint64)"},
	{"context/context.go", "", "children[child] = struct{}{}", "children[child] = births.Add(1)"},
	{"context/context.go", "", "child := range c.children", "_, child := range oldestFirst(c.children)"},

	// Simulations start many short goroutines, and would spend a tenth of their time on growing stacks.
	{"runtime/stack.go", "", "stackMin = 2048", "stackMin = 16384"},

	{"testing/synctest/synctest.go", "\nfunc Test(", "{", "{ listTest(t);"},
}

func (e edit) apply(text string) (string, error) {
	start := strings.Index(text, e.after)
	if start < 0 {
		return "", fmt.Errorf("%s lacks %q", e.file, e.after)
	}
	scope := text[start:]
	if e.after != "" {
		scope, _, _ = strings.Cut(scope, "\n}\n") // the end of the function
	}
	at := strings.Index(scope, e.old)
	if at < 0 {
		return "", fmt.Errorf("%s lacks %q", e.file, e.old)
	}
	return text[:start+at] + e.new + text[start+at+len(e.old):], nil
}

// editedFiles returns the text of all files of the overlay, by their paths below src.
func editedFiles(src fs.FS) (map[string]string, error) {
	files := map[string]string{}
	for _, e := range edits {
		text, ok := files[e.file]
		if !ok {
			original, err := fs.ReadFile(src, e.file)
			if err != nil {
				return nil, err
			}
			text = string(original)
		}
		text, err := e.apply(text)
		if err != nil {
			return nil, err
		}
		files[e.file] = text
	}
	return files, fs.WalkDir(added, "added", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := added.ReadFile(path)
		files[strings.TrimSuffix(strings.TrimPrefix(path, "added/"), ".txt")] = string(text)
		return err
	})
}

// A toolchain is the installed Go. It runs with the overlay once useOverlay has succeeded.
type toolchain struct {
	GOROOT, GOMODCACHE, GOCACHE, GOVERSION string

	overlay string // the file for -overlay
}

func installedGo() (t toolchain, err error) {
	out, err := exec.Command("go", "env", "-json", "GOROOT", "GOMODCACHE", "GOCACHE", "GOVERSION").Output()
	if err != nil {
		return t, fmt.Errorf("go env: %w", err)
	}
	return t, json.Unmarshal(out, &t)
}

// command is a command of go that builds. The overlay is a flag: in GOFLAGS it would reach the
// programs that tests build.
func (t toolchain) command(verb string, args ...string) *exec.Cmd {
	if t.overlay == "" {
		return exec.Command("go", append([]string{verb}, args...)...)
	}
	cmd := exec.Command("go", append([]string{verb, "-overlay", t.overlay}, args...)...)
	cmd.Env = append(os.Environ(), "GOROOT="+t.GOROOT)
	return cmd
}

// useOverlay writes the overlay to dir. It fails if this Go lacks a line to edit, or does not compile with it.
func (t *toolchain) useOverlay(dir string) error {
	files, err := editedFiles(os.DirFS(filepath.Join(t.GOROOT, "src")))
	if err != nil {
		return err
	}
	with := *t
	if strings.HasPrefix(t.GOROOT, t.GOMODCACHE) {
		// go refuses overlays for a toolchain that it has downloaded. A link gives it another path,
		// always the same, so that the results of tests are cached.
		with.GOROOT = filepath.Join(t.GOCACHE, fmt.Sprintf("earshot-goroot-%.6x", sha256.Sum256([]byte(t.GOROOT))))
		if err := os.Symlink(t.GOROOT, with.GOROOT); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	replace := map[string]string{}
	for path, text := range files {
		file := filepath.Join(dir, strings.ReplaceAll(path, "/", "_"))
		replace[filepath.Join(with.GOROOT, "src", path)] = file
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			return err
		}
	}
	with.overlay = filepath.Join(dir, "overlay.json")
	list, _ := json.Marshal(map[string]any{"Replace": replace}) // strings always encode
	if err := os.WriteFile(with.overlay, list, 0o644); err != nil {
		return err
	}
	if out, err := with.command("build", "context", "crypto/rand", "math/rand", "testing/synctest").CombinedOutput(); err != nil {
		return fmt.Errorf("%w: %s", err, strings.Join(strings.Fields(string(out)), " "))
	}
	*t = with
	return nil
}
