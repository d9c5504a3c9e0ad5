package main

import (
	"strings"

	"earshot/cmd/earshot/render"
	"earshot/coordinator/status/warning"
)

// helpOnWarnings returns what `earshot help TOPIC` says of a warning's code, or of "warnings".
func helpOnWarnings(topic string) (text string, found bool) {
	code := strings.ReplaceAll(strings.ToLower(strings.Trim(topic, "[] ")), "-", "_")
	if code == "warnings" {
		return render.Codes(), true
	}
	if k, found := warning.Lookup(code); found {
		return render.Code(k), true
	}
	return "", false
}
