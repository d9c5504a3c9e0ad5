package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/e2e/internal/writers"
	"earshot/e2e/lab"
)

func TestOnlyAMoveOrItsOwnFaultExcusesAResetOfTheActiveNode(t *testing.T) {
	zero := time.Now()
	at := func(second int) time.Time { return zero.Add(time.Duration(second) * time.Second) }
	answer := func(node string, opened, sent int) writers.Answer {
		return writers.Answer{Node: node, Opened: at(opened), Sent: at(sent), Received: at(sent)}
	}
	type fault struct {
		node     string
		from, to time.Duration
	}
	const s = time.Second
	reset := writers.Reset{Last: answer("n1", 5, 10), Sent: at(11), Failed: at(20)}
	stays := writers.Answers{answer("n1", 21, 21)}
	for name, k := range map[string]struct {
		fault   fault
		answers writers.Answers
		excused bool
	}{
		"nothing happens":                 {answers: stays},
		"nobody serves afterwards":        {},
		"a standby has a fault":           {fault: fault{"n2", 9 * s, 21 * s}, answers: stays},
		"its fault was over":              {fault: fault{"n1", 6 * s, 9 * s}, answers: stays},
		"its fault comes later":           {fault: fault{"n1", 21 * s, 22 * s}, answers: stays},
		"the role has moved here before":  {answers: writers.Answers{answer("n2", 1, 4), answer("n1", 21, 21)}},
		"the role moves later":            {answers: writers.Answers{answer("n2", 23, 23), answer("n1", 21, 24)}},
		"it has a fault":                  {fault: fault{"n1", 9 * s, 21 * s}, answers: stays, excused: true},
		"the client learns of it later":   {fault: fault{"n1", 11 * s, 12 * s}, answers: stays, excused: true},
		"the role moves":                  {answers: writers.Answers{answer("n1", 12, 12), answer("n2", 21, 21)}, excused: true},
		"the role has moved, and is back": {answers: writers.Answers{answer("n2", 12, 12), answer("n1", 21, 21)}, excused: true},
	} {
		c := &campaign{o: options{lease: 300 * time.Millisecond}, momentZero: zero, stalls: &lab.StallDetector{}}
		c.noteDisturbance([]*lab.Node{{Namespace: &lab.Namespace{Name: k.fault.node}}}, k.fault.from, k.fault.to)
		needless := c.needlessResets([]writers.Reset{reset}, k.answers)
		assert.Equal(t, k.excused, len(needless) == 0, name)
	}
}
