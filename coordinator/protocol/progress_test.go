package protocol

import "testing"

// TestProgressNeverDecreasesP13: whatever is heard, in whatever order, nothing that was said is
// forgotten (P13).
func TestProgressNeverDecreasesP13(t *testing.T) {
	early := Progress{Applied: 9, Released: 3, ReleasedLater: []Handoff{{Since: 5, To: "b"}, {Since: 8, To: "c"}}}
	late := Progress{Applied: 12, Released: 5, ReleasedLater: []Handoff{{Since: 8, To: "a"}}}
	want := Progress{Applied: 12, Released: 5, ReleasedLater: []Handoff{{Since: 8, To: "a"}, {Since: 8, To: "c"}}}
	for _, got := range []Progress{early.Max(late), late.Max(early), early.Max(late).Max(early)} {
		if !got.equal(want) {
			t.Errorf("%+v and %+v are %+v", early, late, got)
		}
	}
	if early.Reaches(late) || late.Reaches(early) || !want.Reaches(early) || !want.Reaches(late) {
		t.Error("a level reaches what it does not say, or not what it says")
	}
}
