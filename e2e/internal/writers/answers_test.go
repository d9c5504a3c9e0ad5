package writers

import (
	"testing"
	"time"
)

func TestWhichAnswersAreLate(t *testing.T) {
	answer := func(node string, opened, sent, received int64) Answer {
		return Answer{Node: node, Opened: time.Unix(opened, 0), Sent: time.Unix(sent, 0), Received: time.Unix(received, 0)}
	}
	first, second := answer("n1", 0, 1, 2), answer("n2", 3, 4, 5)
	for name, c := range map[string]struct {
		third Answer
		late  int
	}{
		"an old connection goes on":   {third: answer("n1", 0, 6, 7), late: 1},
		"the node is active again":    {third: answer("n1", 6, 7, 8), late: 0},
		"the client has read it late": {third: answer("n1", 0, 2, 9), late: 0},
	} {
		if late := (Answers{first, second, c.third}).Late(); len(late) != c.late {
			t.Errorf("%s: %v", name, late)
		}
	}
}
