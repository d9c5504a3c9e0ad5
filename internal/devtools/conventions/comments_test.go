package conventions

import (
	"regexp"
	"strings"
	"testing"
)

// pointer is a phrase that makes the reader search for its subject.
var pointer = regexp.MustCompile(`(?i)\b((this one|the other one|that of|those of)\b|that one( has| is|'s|[.,]))`)

func TestACommentNamesItsSubject(t *testing.T) {
	for _, f := range module(t) {
		if !f.isProduct() {
			continue
		}
		for _, comment := range f.Comments {
			text := strings.Join(strings.Fields(comment.Text()), " ")
			if phrase := pointer.FindString(text); phrase != "" {
				t.Errorf("%s: say what %q stands for", place(comment.Pos()), phrase)
			}
		}
	}
}
