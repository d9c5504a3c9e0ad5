package conventions

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"path/filepath"
	"strings"
	"sync"
	"testing"
)

const root = "../../.."

// A file is one Go file of the module. Its path begins at the module's root.
type file struct {
	path string
	*ast.File
}

func (f file) isTest() bool { return strings.HasSuffix(f.path, "_test.go") }

func (f file) isProduct() bool {
	return !f.isTest() && !strings.HasPrefix(f.path, "e2e/") && !strings.HasPrefix(f.path, "internal/devtools/")
}

var positions = token.NewFileSet()

var parseModule = sync.OnceValues(func() (all []file, err error) {
	err = filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		relative := strings.TrimPrefix(path, root+"/")
		if entry.Name() == "testdata" || relative == "bin" {
			return filepath.SkipDir
		}
		if !strings.HasSuffix(path, ".go") {
			return nil
		}
		tree, err := parser.ParseFile(positions, path, nil, parser.ParseComments|parser.SkipObjectResolution)
		all = append(all, file{relative, tree})
		return err
	})
	return all, err
})

func module(t *testing.T) []file {
	t.Helper()
	all, err := parseModule()
	if err != nil || len(all) == 0 {
		t.Fatalf("read %d files of the module: %v", len(all), err)
	}
	return all
}

// place is a position as an editor takes it.
func place(at token.Pos) string {
	return strings.TrimPrefix(positions.Position(at).String(), root+"/")
}
