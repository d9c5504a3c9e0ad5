package formattest

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
)

// Field is a field of a stored or sent value.
type Field struct {
	Line  string // its place in JSON and its type, as in "nodes.*.lease int64"
	Alone any    // a value in which only this field is set
}

// Fields lists all fields of T and of its parts.
func Fields[T any](t testing.TB) []Field {
	t.Helper()
	return fieldsOf(t, reflect.TypeFor[T](), "", func(v reflect.Value) any { return v.Interface() })
}

// fieldsOf lists the fields of a type. whole puts a value of the type into its place.
func fieldsOf(t testing.TB, is reflect.Type, name string, whole func(reflect.Value) any) []Field {
	t.Helper()
	empty := func() reflect.Value { return reflect.New(is).Elem() }
	switch kind := is.Kind(); {
	case kind == reflect.Pointer:
		return fieldsOf(t, is.Elem(), name, func(v reflect.Value) any {
			p := reflect.New(is.Elem())
			p.Elem().Set(v)
			return whole(p)
		})
	case kind == reflect.Slice:
		return fieldsOf(t, is.Elem(), name+"[]", func(v reflect.Value) any { return whole(reflect.Append(empty(), v)) })
	case kind == reflect.Map:
		return fieldsOf(t, is.Elem(), name+".*", func(v reflect.Value) any {
			key, m := reflect.New(is.Key()).Elem(), reflect.MakeMap(is)
			fill(t, key)
			m.SetMapIndex(key, v)
			return whole(m)
		})
	case kind == reflect.Struct && is.NumField() > 0 && is.PkgPath() != "net/netip":
		var all []Field
		for i := range is.NumField() {
			f := is.Field(i)
			tag, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			inner := strings.TrimPrefix(name+"."+tag, ".")
			if tag == "-" {
				continue
			}
			if f.Anonymous || !f.IsExported() { // the type writes hidden fields as if they were itself
				inner = name
			}
			all = append(all, fieldsOf(t, f.Type, inner, func(v reflect.Value) any {
				s := empty()
				field := s.Field(i)
				if !f.IsExported() {
					field = reflect.NewAt(f.Type, field.Addr().UnsafePointer()).Elem()
				}
				field.Set(v)
				return whole(s)
			})...)
		}
		return all
	}
	v := empty()
	fill(t, v)
	text := is.Kind().String()
	if is.PkgPath() == "net/netip" {
		text = is.String()
	}
	return []Field{{name + " " + text, whole(v)}}
}

// CheckReleased compares lines with a file in testdata that is released, and so never changes.
// EARSHOT_UPDATE=1 writes a file that is missing. mend says what to do instead of a change.
func CheckReleased(t testing.TB, file, mend string, lines []string) {
	t.Helper()
	path := filepath.Join("testdata", file)
	got := strings.Join(lines, "\n") + "\n"
	if _, err := os.Stat(path); os.IsNotExist(err) && os.Getenv("EARSHOT_UPDATE") != "" {
		if err := os.WriteFile(path, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	want, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	if got != string(want) {
		t.Errorf("%s is released, and does not fit the program any more: %s. The program has\n%s\nand the file\n%s", path, mend, got, want)
	}
}
