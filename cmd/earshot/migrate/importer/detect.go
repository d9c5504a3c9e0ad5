package importer

import (
	"cmp"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"earshot/cmd/earshot/config/typed"
	"earshot/cmd/earshot/hint"
)

// sortByKind returns the files of each kind. Files of no kind are skipped with a note, unless there is no other.
func (d *draft) sortByKind(files []File, as string) (map[string][]File, error) {
	if as != "" {
		if !slices.Contains(Kinds(), as) {
			return nil, hint.Misusef("--as: unknown kind %q (use %s)", as, strings.Join(Kinds(), ", "))
		}
		if i := slices.IndexFunc(files, File.isBinary); i >= 0 {
			return nil, files[i].binaryError()
		}
		if len(files) > 0 {
			return map[string][]File{as: files}, nil
		}
	}
	byKind, unknown := sortBySigns(files)
	var first error
	for _, f := range unknown {
		name, err := clean(f.Name), unreadable(f)
		first = cmp.Or(first, err, unknownFormat(name+": "))
		var why string
		switch {
		case err != nil:
			why = "TODO: skipped " + err.Error() + ". Hint: " + hint.Of(err)
		case f.isScript():
			why = "skipped " + name + ": scripts are not read"
		case byKind["keepalived"] == nil && looksLikeHaresources(f):
			byKind["haresources"] = append(byKind["haresources"], f)
			why = "TODO: " + name + " is read as heartbeat's haresources. If it is something else, remove its services"
		default:
			why = "TODO: skipped " + name + ": no known config is in it. If it is a part of one, import again with --as"
		}
		d.notes.add(remark{why: why})
	}
	if len(byKind) == 0 {
		return nil, cmp.Or(first, unknownFormat(""))
	}
	return byKind, nil
}

// sortBySigns returns the files whose kind is sure, and the others that are not empty.
func sortBySigns(files []File) (byKind map[string][]File, unknown []File) {
	all := kinds()
	signs := map[string]*regexp.Regexp{}
	for _, k := range all {
		signs[k.name] = regexp.MustCompile(`(?m)^[ \t]*(` + k.sign + `)`)
	}
	byKind = map[string][]File{}
	included := (&expansion{draft: newDraft(), files: files}).included()
	statement := regexp.MustCompile(`(?m)^\s*[^#\s]`)
	for _, f := range files {
		i := slices.IndexFunc(all, func(k kind) bool { return signs[k.name].MatchString(f.Text) })
		switch {
		case unreadable(f) != nil:
			unknown = append(unknown, f)
		case i >= 0:
			byKind[all[i].name] = append(byKind[all[i].name], f)
		case strings.Contains(filepath.Base(f.Name), "haresources"):
			byKind["haresources"] = append(byKind["haresources"], f)
		case included[f.Name]:
			byKind["keepalived"] = append(byKind["keepalived"], f)
		case statement.MatchString(f.Text):
			unknown = append(unknown, f)
		}
	}
	return byKind, unknown
}

func (f File) isScript() bool { return strings.HasPrefix(f.Text, "#!") }

func (f File) isBinary() bool { return strings.Contains(f.Text, "\x00") }

func (f File) binaryError() error {
	return hint.Add(hint.Misusef("%s: %s", clean(f.Name), typed.HasZeroBytes), typed.SaveAsUTF8)
}

var (
	pcsCommand   = regexp.MustCompile(`(?m)^[ \t]*(sudo[ \t]+)?pcs\s`)
	clusterMatch = regexp.MustCompile(`(?m)^[^#\n]*\s(-m|--match)\s+cluster\s`)
)

// unreadable is the error for a file that describes a cluster in a form that has no reader.
func unreadable(f File) error {
	switch {
	case f.isBinary():
		return f.binaryError()
	case pcsCommand.MatchString(f.Text):
		return hint.Add(hint.Misusef("%s: these are pcs commands, and no config", clean(f.Name)), "on a node of that cluster: pcs cluster cib | earshot import -")
	case clusterMatch.MatchString(f.Text):
		return hint.Add(hint.Misusef("%s: rules with the match cluster do not say which address and ports are shared", clean(f.Name)),
			"if Pacemaker made them: pcs cluster cib | earshot import -; otherwise: earshot init ADDRESS PORT...")
	}
	return nil
}

func unknownFormat(where string) error {
	return hint.Add(hint.Misusef("%sno known config is in it", where), "if it is one of these, name it: --as "+strings.Join(Kinds(), ", --as "))
}
