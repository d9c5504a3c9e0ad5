package survivor

import (
	"testing"
	"time"

	"earshot/internal/incarnation"
)

func TestANodeFromThePastIsHeardAgainV1(t *testing.T) {
	for name, fault := range map[string]func(p *pair){
		"a clone":       func(p *pair) { p.a.hear(p.now, beacon{process: 1 << 60, number: 1}, true, p.elected) },
		"an image":      func(p *pair) { p.b.process = incarnation.New(1) },
		"a snapshot":    func(p *pair) { p.b.number = 1 },
		"both are back": func(p *pair) { p.a.number, p.b.number = 1, 1 },
	} {
		p := newPair(t)
		p.talk(time.Minute)
		recorded := p.b.next(p.now, flags{claims: true})
		fault(p)
		p.pass(2 * p.a.claimTimeout())
		p.talk(3 * interval)
		p.want(name+": they hear each other", p.a.beaconsPass(p.now) && p.b.beaconsPass(p.now), true)
		p.a.hear(p.now, recorded, true, p.elected)
		p.want(name+": a recording counts", p.a.peerClaims(p.now), false)
	}
}

func TestARecordingOfAnImagesFirstBootProvesNothingV1(t *testing.T) {
	first, second := newPair(t), newPair(t)
	for _, p := range []*pair{first, second} {
		p.a.process = incarnation.New(incarnation.First(7, p.now))
	}
	for range 5 {
		first.fromA(flags{})
		second.a.next(second.now, flags{})
		second.a.hear(second.now, first.b.next(first.now, flags{}), true, time.Time{})
		second.want("sure", second.a.mayStartServing(second.now, time.Time{}), false)
	}
}
