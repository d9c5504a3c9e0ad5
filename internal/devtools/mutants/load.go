package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// module starts the import paths of the repository.
const module = "earshot/"

// A mutation is all mutants, and the source that has them.
type mutation struct {
	mutants []*mutant
	files   map[string]string // the rewritten text, by path
}

// A goPackage is a part of the output of go list.
type goPackage struct {
	ImportPath, Export string
	GoFiles            []string
}

// derive finds the mutants of the targets' functions, with their reasons. It writes no source file.
func (w workspace) derive(ctx context.Context, l *lists) (*mutation, error) {
	packages, err := w.listPackages(ctx, l.mutated)
	if err != nil {
		return nil, err
	}
	positions := token.NewFileSet()
	open := func(path string) (io.ReadCloser, error) { return os.Open(packages[path].Export) }
	checker := types.Config{Importer: importer.ForCompiler(positions, "gc", open)}
	all := &mutation{files: map[string]string{}}
	for _, t := range l.mutated {
		info := &types.Info{Types: map[ast.Expr]types.TypeAndValue{}, Uses: map[*ast.Ident]types.Object{}}
		var trees []*ast.File
		var files []*rewriter
		for _, name := range packages[module+t.dir].GoFiles {
			r := &rewriter{target: t, path: filepath.Join(t.dir, name), info: info}
			if err := r.parse(w.root, positions); err != nil {
				return nil, err
			}
			trees = append(trees, r.tree)
			files = append(files, r)
		}
		if _, err := checker.Check(module+t.dir, positions, trees, info); err != nil {
			return nil, err
		}
		if err := all.add(t, files); err != nil {
			return nil, err
		}
	}
	return all, l.addReasons(all.mutants)
}

func (r *rewriter) parse(root string, positions *token.FileSet) error {
	data, err := os.ReadFile(filepath.Join(root, r.path))
	if err != nil {
		return err
	}
	r.tree, err = parser.ParseFile(positions, r.path, data, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	r.source = string(data)
	r.positions = positions.File(r.tree.Pos())
	return nil
}

// add rewrites the files of one package.
func (all *mutation) add(t target, files []*rewriter) error {
	found := map[string]bool{}
	for _, r := range files {
		text := r.rewriteFile()
		for _, function := range r.declared {
			found["-"+function] = true
		}
		for _, m := range r.mutants {
			all.mutants = append(all.mutants, m)
			all.files[r.path] = text
			for _, word := range t.selects(filepath.Base(m.path), m.function) {
				found[word] = true
			}
		}
	}
	missing := slices.DeleteFunc(slices.Clone(t.words), func(name string) bool { return found[name] })
	if len(missing) > 0 {
		return fmt.Errorf("%s: %s has nothing to change in %s: list the functions that decide in their place",
			listsDir, t.dir, strings.Join(missing, ", "))
	}
	return nil
}

// listPackages compiles the targets and their imports, which gives the type checker their export data.
func (w workspace) listPackages(ctx context.Context, targets []target) (map[string]goPackage, error) {
	args := []string{"list", "-export", "-deps", "-json=ImportPath,Export,GoFiles"}
	for _, t := range targets {
		args = append(args, "./"+t.dir)
	}
	var problems bytes.Buffer
	cmd := w.command(ctx, ".", "go", args...)
	cmd.Stderr = &problems
	out, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("compile the packages of %s: %w\n%s", listsDir, err, &problems)
	}
	packages := map[string]goPackage{}
	for decoder := json.NewDecoder(bytes.NewReader(out)); decoder.More(); {
		var p goPackage
		if err := decoder.Decode(&p); err != nil {
			return nil, err
		}
		packages[p.ImportPath] = p
	}
	return packages, nil
}
