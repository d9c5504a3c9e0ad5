package secret

import (
	"regexp"
	"strings"
)

// A report goes to strangers, so it hides more than the status does. It goes by the text, because reasons also come
// from peers and from the logs of earlier releases.

// leadIns precede a text that is not Earshot's own. Its end cannot be told, so the rest of the line goes.
var leadIns = []string{
	// An error of the config.
	`(?:\.ya?ml|environment \w+)(?::\d+)?: `,
	// The output of a hook, or the name of a check.
	` (?:output|check)=`, `"(?:output|check)":`,
	// The output of an exec check.
	`, not \d[\d,-]*: `, ` did not end in time: `,
	// What a check expects.
	` does not (?:contain|match) `, `\bexpect(?:=|: )`,
	// What a server has answered.
	`greets with `, `refuses: (?:error \d+|\w{5}): `, `malformed (?:HTTP|MIME) `, `parse Location header `,
}

var (
	// The @ may be in the path, so what follows it need not be a host.
	withLogin = regexp.MustCompile(`(://)\S*@[^\n"]*`)
	// A path may have spaces, so only a quote or the line ends it.
	afterHost = regexp.MustCompile(`(://[^\s"/?#]*[/?#])[^\n"]+`)
	// The runtime's own panics quote no text.
	panicValue = regexp.MustCompile(`( panic=|"panic":)(?:("runtime error: )|"(?:[^"\\\n]|\\.)*"|\S+)`)
)

// OnlyHosts leaves at most the host of each URL in a text. A path may have a token.
func OnlyHosts(text string) string {
	text = withLogin.ReplaceAllString(text, "${1}"+Hidden)
	return afterHost.ReplaceAllString(text, "${1}"+Hidden)
}

// InLog returns the filter for the texts of a report.
func InLog(configFile string) func(text string) string {
	rest := regexp.MustCompile(`(` + regexp.QuoteMeta(configFile) + `(?::\d+)?: |` + strings.Join(leadIns, "|") + `).*`)
	return func(text string) string {
		text = panicValue.ReplaceAllStringFunc(text, hidePanic)
		text = rest.ReplaceAllString(text, "${1}"+Hidden)
		return OnlyHosts(text)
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
