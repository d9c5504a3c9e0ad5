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
		`Get "https://mon:MARK/@MARK@db/x?token=MARK": refused`:                          `db/x?[hidden]": refused`,
	} {
		if got := InLog("/etc/earshot/conf")(line + "\nnext"); strings.Contains(got, "MARK") || !strings.Contains(got, kept) || !strings.HasSuffix(got, "\nnext") {
			t.Errorf("%s becomes %s", line, got)
		}
	}
}
