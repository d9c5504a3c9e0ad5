package secret

import (
	"strings"
	"testing"
)

func TestALogLosesItsSecretsAndKeepsTheRest(t *testing.T) {
	for line, kept := range map[string]string{
		`error: /etc/earshot/conf:7: services.web.check.http: "mon:MARK@x" is not a URL`: "/etc/earshot/conf:7",
		`msg=x error="old.yml: unknown anchor 'MARK'"`:                                   "old.yml",
		`environment EARSHOT_WEIGHT: weight: "MARK" is not a weight`:                     "EARSHOT_WEIGHT",
		`msg="hook failed" hook=on_fail output="curl -u MARK"`:                           "hook=on_fail",
		`{"msg":"check failed","check":"exec mysql -pMARK"}`:                             "check failed",
		`Get "https://mon:MARK/@MARK@db/x?token=MARK": refused`:                          `https://[hidden]": refused`,
		`http http://db:81/ping/MARK'MARK fall=2`:                                        "http://db:81/[hidden]",
		`http://db/a MARK`: "http://db",
		`http://a@b/ MARK`: "http://",
		`http://db/a@MARK`: "http://",
		`http://db?MARK`:   "http://db",
		`reason="/bin/sh: exit status 1, not 0,3-4: + mysql -pMARK does not match x"`: "exit status 1, not 0,3-4",
		`sh: killed by signal SIGKILL, not 0: MARK`:                                   "SIGKILL",
		`n2: cannot serve db: sh did not end in time: MARK`:                           "did not end in time",
		`/run/ok does not contain "MARK"`:                                             "/run/ok does not contain",
		`its output does not match /MARK/`:                                            "does not match",
		`banner smtp expect=a MARK`:                                                   "banner smtp",
		`[{banner: smtp, expect: MARK}]`:                                              "smtp",
		`greets with "MARK", not with 220`:                                            "greets",
		`refuses: error 1045: MARK`:                                                   "1045",
		`refuses: 28P01: MARK`:                                                        "28P01",
		`malformed HTTP response "MARK"`:                                              "malformed",
		`part=hook panic="bad \" MARK" stack="main.go"`:                               `stack="main.go"`,
		`part=hook panic="runtime error: index out of range"`:                         "index out of range",
		`status is 503, not 200-299`:                                                  "503, not 200-299",
	} {
		if got := InLog("/etc/earshot/conf")(line + "\nnext"); strings.Contains(got, "MARK") || !strings.Contains(got, kept) || !strings.HasSuffix(got, "\nnext") {
			t.Errorf("%s becomes %s", line, got)
		}
	}
}
