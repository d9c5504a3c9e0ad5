package stateful

import (
	"regexp"
	"strings"

	"earshot/coordinator/readiness/health"
)

var (
	primaryWord = regexp.MustCompile(`(?i)(^|[^a-z])(master|primary|leader|in.recovery|recovery\.conf|read.write|writ(er|able)|read.only)([^a-z]|$)`)
	replicaWord = regexp.MustCompile(`(?i)(^|[^a-z])replica([^a-z]|$)`)

	// names matches where a check names a process or a host. Postfix's main process is "master", and so are many hosts.
	names = regexp.MustCompile(strings.Join([]string{
		// Programs that know only processes or hosts, to the end of their pipeline.
		`(^|[\s/;&|('"])(killall|p?kill|pgrep|pidof|ps|check_procs|systemctl|supervisorctl|f?ping6?|dig|nslookup|getent)\s[^;&\n]*`,
		`\b(nc|ncat|telnet)\s[^;&|\n]*`,
		// A host or a container as the first argument, or as an option.
		`\b(curl|wget|ssh|service|(docker|podman) \w+)(\s+-\S+|\s+\d+)*\s+[\w.@-]+(://[^/\s]*)?`,
		`(\s-[hH]\s*|\b(?i:host(name)?)[=:\s]+|://|/dev/tcp/|[^@]@\b)[^/\s]+`,
		`(^|\s)[\w.-]+:\d+`,
		`\S*(\.pid|/postfix/(sbin/)?master)\b`,
		// How a client logs in: its option file, its socket, or its user. -u may also name a URL with a host.
		`\S*\.(cnf|sock)\b`,
		`\s(-[uU]\s*|--user(name)?[=\s]+)\w[^/\s]*(//[^/\s]*)?`,
	}, "|"))
)

// NamesPrimary reports whether a text has a word for a primary, if only in a name.
func NamesPrimary(text string) bool { return primaryWord.MatchString(text) }

// AsksForPrimary guesses whether only a database's primary passes a check.
func AsksForPrimary(c health.Spec) bool { return NamesPrimary(question(c)) }

func asksForReplica(c health.Spec) bool { return replicaWord.MatchString(question(c)) }

// question is the part of a check that may ask for a role.
func question(c health.Spec) string {
	switch c.Kind {
	case "http", "https", "exec", "file":
		// The expectation is the end of the pipeline.
		return names.ReplaceAllString(c.Target+strings.Join(c.Command, " ")+" | "+c.Expect, " ")
	}
	return ""
}
