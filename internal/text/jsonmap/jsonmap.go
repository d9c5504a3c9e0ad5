// Package jsonmap changes each string of a value. A filter that went by a list of fields would miss the next new one.
package jsonmap

import (
	"encoding/json"
	"encoding/json/jsontext"
	"strings"
)

// Text changes each string of one or more JSON values. It ends at a fault, so no string passes unchanged.
func Text(text string, change func(string) string, format ...jsontext.Options) string {
	var out strings.Builder
	from := jsontext.NewDecoder(strings.NewReader(text), jsontext.AllowInvalidUTF8(true))
	to := jsontext.NewEncoder(&out, append(format, jsontext.AllowDuplicateNames(true))...)
	for {
		token, err := from.ReadToken()
		if token.Kind() == jsontext.KindString {
			token = jsontext.String(change(token.String()))
		}
		if err != nil || to.WriteToken(token) != nil {
			return out.String()
		}
	}
}

// Strings is a copy of a value with each string changed. JSON must have all its fields.
func Strings[T any](value T, change func(string) string) (changed T) {
	text, _ := json.Marshal(value) // after an error, the zero value shows nothing
	_ = json.Unmarshal([]byte(Text(string(text), change)), &changed)
	return changed
}
