package keepalived

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"earshot/cmd/earshot/hint"
	"earshot/cmd/earshot/migrate/importer"
	"earshot/internal/text/shell"
)

// Import reads a config with its includes, as this machine's keepalived does.
func (d Daemon) Import(file string) (importer.Takeover, error) {
	return d.importBy(importer.TakeOver, file)
}

// ImportAsOne is Import for a site that stays active/passive.
func (d Daemon) ImportAsOne(file string) (importer.Takeover, error) {
	return d.importBy(importer.TakeOverAsOne, file)
}

func (d Daemon) importBy(takeOver func(importer.File, string, importer.Includer) (importer.Takeover, error), file string) (importer.Takeover, error) {
	main, err := read(file)
	if err != nil {
		return importer.Takeover{}, hint.Misuse(err)
	}
	if used := d.option("-f", "--use-file"); used != "" && !sameFile(used, file) {
		return importer.Takeover{}, hint.Add(hint.Misusef("the running keepalived does not read %s", file), "name its file: "+shell.Quote(used))
	}
	host, _ := os.Hostname() // then no condition names this host
	host, _, _ = strings.Cut(host, ".")
	return takeOver(main, cmp.Or(d.option("-i", "--config-id"), host), included)
}

func sameFile(a, b string) bool {
	first, _ := os.Stat(a) // SameFile is false for a missing file
	second, _ := os.Stat(b)
	return os.SameFile(first, second)
}

// included is an [importer.Includer]. Like keepalived, it takes a pattern as relative to the including file, and
// skips directories.
func included(from, pattern string) (files []importer.File, _ error) {
	if !filepath.IsAbs(pattern) {
		pattern = filepath.Join(filepath.Dir(from), pattern)
	}
	names, err := filepath.Glob(pattern)
	if err != nil || strings.Contains(pattern, "{") {
		return nil, hint.Add(fmt.Errorf("cannot expand %q", pattern), "write one include for each file, or use *")
	}
	for _, name := range names {
		info, err := os.Stat(name)
		isHidden := strings.HasPrefix(filepath.Base(name), ".") && !strings.HasPrefix(filepath.Base(pattern), ".")
		if isHidden || err == nil && info.IsDir() {
			continue
		}
		f, err := read(name)
		if err != nil {
			return nil, err
		}
		files = append(files, f)
	}
	return files, nil
}

// read reads a file, but no more of it than a config can have.
func read(name string) (importer.File, error) {
	f, err := os.Open(name)
	if err != nil {
		return importer.File{}, err
	}
	defer f.Close()
	text, err := io.ReadAll(io.LimitReader(f, importer.MaxSize+1))
	if len(text) > importer.MaxSize {
		err = fmt.Errorf("%s has more than 1 MiB, so it is no config", name)
	}
	return importer.File{Name: name, Text: string(text)}, err
}
