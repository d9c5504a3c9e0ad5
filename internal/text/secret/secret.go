// Package secret says what of a config may leave its node: in a warning, an event or a report.
//
// Peers and hooks get the same texts as root's commands. The web pages and a report get less.
package secret

import (
	"errors"
	"regexp"
	"strings"
)

// Hidden stands for what is left out.
const Hidden = "[hidden]"

// Program names the program of a command line. Its arguments may have secrets, and so may an assignment before it.
func Program(line string) string {
	line = strings.TrimSpace(line)
	if end := strings.IndexAny(line, " \t\n=:"); end >= 0 {
		return line[:end] + " " + Hidden
	}
	return line
}

// A password may have any character, so a login reaches up to the last @.
var login, query = regexp.MustCompile(`://\S*@`), regexp.MustCompile(`(://[^\s?#]*[?#])[^\s"']*`)

// URLs hides the login and the query of each URL in a text.
func URLs(text string) string {
	return query.ReplaceAllString(login.ReplaceAllString(text, "://"+Hidden+"@"), "${1}"+Hidden)
}

// Error words an error that may quote a config. A typo can put a secret into any value, so only places are named.
func Error(err error) string {
	var config interface{ Places() []string }
	if errors.As(err, &config) {
		return strings.Join(config.Places(), "\n")
	}
	return URLs(err.Error())
}
