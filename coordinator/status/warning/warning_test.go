package warning

import (
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestEveryRowIsComplete(t *testing.T) {
	seen := map[string]bool{}
	for _, k := range Kinds() {
		if !regexp.MustCompile(`^[a-z]+(_[a-z]+)*$`).MatchString(k.Code) || seen[k.Code] {
			t.Errorf("the code %q is malformed, or taken", k.Code)
		}
		seen[k.Code] = true
		if !strings.HasSuffix(k.Meaning, ".") || !strings.HasSuffix(k.Remedy, ".") {
			t.Errorf("%s lacks its meaning or remedy", k.Code)
		}
		step := k.New("").NextStep()
		if k.Headline == "" || len(k.Headline) > 45 || step == "" || strings.HasPrefix(step, "the warning") {
			t.Errorf("%s has the headline %q and the next step %q", k.Code, k.Headline, step)
		}
		if (k.Clients == SomeClients || k.Clients == AllClients) && k.Severity != Critical {
			t.Errorf("%s fails clients, but is not critical", k.Code)
		}
	}
}

func TestWhichWarningsAreTheSame(t *testing.T) {
	for _, tt := range []struct {
		a, b Warning
		same bool
	}{
		{a: NotReady("web1", "refused"), b: NotReady("web2", "refused"), same: false},
		{a: NotReady("web", "refused").On("n1"), b: NotReady("web", "refused").On("n2"), same: false},
		{a: NotReady("web", "refused"), b: NotReady("web", "timeout"), same: true},
		{a: DiskSlow.New("disk"), b: DiskFull.New("disk"), same: false},
	} {
		if same := tt.a.ID() == tt.b.ID(); same != tt.same {
			t.Errorf("%q and %q are the same: %v", tt.a.Text, tt.b.Text, same)
		}
	}
}

func TestWarningsTravelAsTextsAndTags(t *testing.T) {
	newer := Kind{Code: "newer", About: Service, Severity: Critical, Clients: AllClients}
	sent := []Warning{NotReady("web", "100%s"), newer.Of("web", "new")}
	assert.Equal(t, sent, Join(Texts(sent), Tags(sent)))
	assert.Equal(t, sent[:1], Join(Texts(sent), Tags(sent)[:1]), "a text without a tag")
}
