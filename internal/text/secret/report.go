package secret

import (
	"regexp"
	"strings"
)

// A report goes to strangers, and also has the agent's log.

// inLog are more lead-ins: see ofChecks.
var inLog = []string{
	// An error of the config.
	`(?:\.ya?ml|environment \w+)(?::\d+)?: `,
	// The output of a hook, or the name of a check.
	` (?:output|check)=`, `"(?:output|check)":`,
}

// The runtime's own panics quote no text.
var panicValue = regexp.MustCompile(`( panic=|"panic":)(?:("runtime error: )|"(?:[^"\\\n]|\\.)*"|\S+)`)

// InLog returns the filter for the texts of a report.
func InLog(configFile string) func(text string) string {
	rest := regexp.MustCompile(`(` + regexp.QuoteMeta(configFile) + `(?::\d+)?: |` + strings.Join(inLog, "|") + `).*`)
	return func(text string) string {
		text = panicValue.ReplaceAllStringFunc(text, hidePanic)
		text = rest.ReplaceAllString(text, "${1}"+Hidden)
		return Public(text)
	}
}

func hidePanic(field string) string {
	parts := panicValue.FindStringSubmatch(field)
	key, byRuntime := parts[1], parts[2] != ""
	if byRuntime {
		return field
	}
	return key + `"` + Hidden + `"`
}
