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
	old := func(text string) Warning { return Untyped.New("%s", text).On("n1") }
	for _, tt := range []struct {
		a, b Warning
		same bool
	}{
		{a: Unfit("web1", "refused"), b: Unfit("web2", "refused"), same: false},
		{a: Unfit("web", "refused").On("n1"), b: Unfit("web", "refused").On("n2"), same: false},
		{a: Unfit("web", "refused"), b: Unfit("web", "timeout"), same: true},
		{a: DiskSlow.New("disk"), b: DiskFull.New("disk"), same: false},
		{a: old("service web1 is not in this node's config"), b: old("service web2 is not in this node's config"), same: false},
		{a: old("another cluster serves 10.0.0.1, too"), b: old("another cluster serves 10.0.0.2, too"), same: false},
		{a: old("another cluster serves fd00::1, too"), b: old("another cluster serves fd00::2, too"), same: false},
		{a: old("has 90 of 100 entries; `sysctl max=200` helps"), b: old("has 195 of 200 entries; `sysctl max=400` helps"), same: true},
		{a: old("no node serves buckets 0-3"), b: old("no node serves buckets 0-7,9"), same: true},
	} {
		if same := tt.a.ID() == tt.b.ID(); same != tt.same {
			t.Errorf("%q and %q are the same: %v", tt.a.Text, tt.b.Text, same)
		}
	}
}

func TestWarningsTravelAsTextsAndTags(t *testing.T) {
	newer := Kind{Code: "newer", About: Service, Severity: Critical, Clients: AllClients}
	sent := []Warning{Unfit("web", "100%s"), newer.Of("web", "new")}
	assert.Equal(t, sent, Join(Texts(sent), Tags(sent)))
	assert.Equal(t, Untyped.Each(Texts(sent)), Join(Texts(sent), nil), "from an older agent")
	if got := Recognize(Texts(sent), sent[:1]); got[0] != sent[0] || !got[1].Is(Untyped) {
		t.Errorf("recognized: %+v", got)
	}
}
