package secret

import (
	"regexp"
	"strings"
)

// The web pages have no login, so they hide more than `earshot status` does. The filter goes by the text, because
// reasons also come from peers and from the logs of earlier releases.

// ofChecks matches a lead-in, which precedes a text that is not Earshot's own. Its end cannot be told, so the rest of the
// line goes.
var ofChecks = regexp.MustCompile(`(` + strings.Join([]string{
	// The output of an exec check.
	`, not \d[\d,-]*: `, ` did not end in time: `,
	// What a check expects.
	` does not (?:contain|match) `, `\bexpect(?:=|: )`,
	// What a server has answered.
	`greets with `, `refuses: (?:error \d+|\w{5}): `, `malformed (?:HTTP|MIME) `, `parse Location header `,
}, "|") + `).*`)

var (
	// The @ may be in the path, so what follows it need not be a host.
	withLogin = regexp.MustCompile(`(://)\S*@[^\n"]*`)
	// A path may have spaces, so only a quote or the line ends it.
	afterHost = regexp.MustCompile(`(://[^\s"/?#]*[/?#])[^\n"]+`)
)

// OnlyHosts leaves at most the host of each URL in a text. A path may have a token.
func OnlyHosts(text string) string {
	text = withLogin.ReplaceAllString(text, "${1}"+Hidden)
	return afterHost.ReplaceAllString(text, "${1}"+Hidden)
}

// Public hides what a text has of a check's output and definition.
func Public(text string) string {
	if !strings.ContainsAny(text, " =/") { // as most strings of a status
		return text
	}
	return OnlyHosts(ofChecks.ReplaceAllString(text, "${1}"+Hidden))
}
