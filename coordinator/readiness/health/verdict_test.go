package health

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// verdictCase has answers, "+" and "-", a second apart, and the state after each: "?" for Unknown,
// "w" for Passing, "i" for Failing.
type verdictCase struct {
	name            string
	rules           thresholds
	answers, states string
}

func TestVerdict(t *testing.T) {
	for _, tt := range []verdictCase{
		{name: "the first success decides", rules: thresholds{fall: 3, rise: 3}, answers: "+", states: "w"},
		{name: "failures in a row", rules: thresholds{fall: 3, rise: 1}, answers: "+---", states: "wwwi"},
		{name: "a success between failures", rules: thresholds{fall: 3, rise: 1}, answers: "+--+--", states: "wwwwww"},
		{name: "unknown falls as well", rules: thresholds{fall: 2, rise: 1}, answers: "--", states: "?i"},
		{name: "one failure is enough", rules: thresholds{fall: 1, rise: 1}, answers: "-+-", states: "iwi"},
		{name: "successes in a row", rules: thresholds{fall: 1, rise: 3}, answers: "-+++", states: "iiiw"},
		{name: "a failure between successes", rules: thresholds{fall: 1, rise: 3}, answers: "-++-++", states: "iiiiii"},
		{name: "risen, it falls only after all failures again", rules: thresholds{fall: 2, rise: 2}, answers: "--++-", states: "?iiww"},
		{name: "grace: failures do not count", rules: thresholds{fall: 2, rise: 1, grace: 3 * time.Second}, answers: "-----", states: "????i"},
		{name: "grace: a success ends it", rules: thresholds{fall: 2, rise: 1, grace: time.Minute}, answers: "-+--", states: "?wwi"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			var v Verdict
			var states strings.Builder
			for i, answer := range tt.answers {
				var err error
				if answer == '-' {
					err = errors.New("no")
				}
				v = v.next(err, time.Duration(i)*time.Second, tt.rules)
				states.WriteByte("?wi"[v.State])
				if (v.Reason == "") == (v.State == Failing) {
					t.Errorf("%v for the reason %q", v.State, v.Reason)
				}
			}
			if states.String() != tt.states {
				t.Errorf("states %s, not %s", &states, tt.states)
			}
		})
	}
}

// Later failures do not change the reason.
func TestVerdictKeepsFirstFailureReason(t *testing.T) {
	r := thresholds{fall: 2, rise: 2}
	v := Verdict{State: Passing}
	for _, why := range []string{"refused", "hangs", "refused again"} {
		v = v.next(errors.New(why), time.Hour, r)
	}
	assert.Equal(t, Failing, v.State)
	assert.Equal(t, "hangs", v.Reason)
}

func TestReasonsAreShortLines(t *testing.T) {
	v := Verdict{}.next(errors.New("a\x00b\n"+strings.Repeat("ü", 500)), 0, thresholds{fall: 1, rise: 1})
	if len(v.Reason) > maxReason+4 || !strings.HasPrefix(v.Reason, "a b ü") || !strings.HasSuffix(v.Reason, "ü…") {
		t.Errorf("%d bytes: %q", len(v.Reason), v.Reason)
	}
}

func TestAllChecksMustPass(t *testing.T) {
	well, ill, unknown := Verdict{State: Passing}, Verdict{State: Failing, Reason: "no"}, Verdict{}
	for _, tt := range []struct {
		verdicts []Verdict
		want     State
	}{
		{[]Verdict{well, well}, Passing},
		{[]Verdict{well, unknown}, Unknown},
		{[]Verdict{well, ill}, Failing},
		{[]Verdict{unknown, ill}, Failing},
		{[]Verdict{ill, well}, Failing},
	} {
		if got := all(tt.verdicts); got.State != tt.want || (got.Reason == "") == (got.State == Failing) {
			t.Errorf("%v: %+v", tt.verdicts, got)
		}
	}
}
