package config

import (
	"slices"
	"strings"

	"earshot/cmd/earshot/config/typed"
)

var underscores = strings.NewReplacer("-", "_", " ", "_")

// findKey returns the key of that name, written with or without capitals and with - or _. Of an
// unknown name it returns the one that was probably meant.
func findKey[T any](keys []key[T], name string) (k key[T], found bool, meant string) {
	folded := underscores.Replace(typed.Word(name))
	if i := slices.IndexFunc(keys, func(k key[T]) bool { return k.name == folded }); i >= 0 {
		return keys[i], true, ""
	}
	var names []string
	for _, k := range keys {
		names = append(names, k.name)
	}
	return key[T]{}, false, typed.Near(folded, names)
}
