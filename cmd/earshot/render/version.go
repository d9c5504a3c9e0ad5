package render

import "strings"

// unnumbered are the releases whose agents name only their commit. Later ones know their number.
var unnumbered = map[string]string{"d3166182e542": "v0.1.0", "07c8e8b77211": "v0.2.0", "12bdaf126f9e": "v0.3.0"}

// versionName is the version of an agent by its number.
func versionName(reported string) string {
	if reported == "devel" { // built without Git
		return "v0.3.0 or earlier"
	}
	if number, known := unnumbered[reported[strings.LastIndexByte(reported, '-')+1:]]; known {
		return number
	}
	return reported
}
