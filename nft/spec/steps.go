package spec

import "earshot/hashmode"

// MostRehashed is how many elements the sets of services may have, before and after, that get another hash in
// one transaction. A kernel takes some microseconds to change one, and does nothing else on that processor
// meanwhile. The sets of larger services are filled in many transactions.
const MostRehashed = 10_000

// mostFilled is the same for services that are filled together. Clients who connect meanwhile try again after
// a second.
const mostFilled = 100_000

// Steps are rulesets on the way from an earlier one to this one, which follows them. In each step, some
// more services are as in this one. There are steps only if services get another hash, which changes all
// their buckets at once, and have many together, or some that this node is the successor in.
func (rs Ruleset) Steps(before Ruleset) (steps []Ruleset) {
	if rs.Claim || before.Claim || rs.QueuePackets != before.QueuePackets || len(rs.Services) != len(before.Services) {
		return nil
	}
	now, succeeds := before.Clone(), false
	for i, s := range rs.Services {
		b := &now.Services[i]
		if s.Name != b.Name {
			return nil
		}
		if s.Hash != b.Hash && !b.Successor.Empty() {
			b.Successor, succeeds = hashmode.Set{}, true
		}
	}
	if succeeds { // these buckets go first: that changes no rule, and leaves room in the steps that do
		steps = append(steps, now.Clone())
	}
	inStep, most := 0, 0
	for i, s := range rs.Services {
		b, n := now.Services[i], 0
		if s.Hash != b.Hash {
			n = b.elements() + s.elements()
		}
		if inStep > 0 && inStep+n > most && now.Check() == nil {
			steps, inStep = append(steps, now.Clone()), 0
		}
		if inStep == 0 {
			most = MostRehashed
			if n > most {
				most = mostFilled
			}
		}
		now.Services[i], inStep = s, inStep+n
	}
	return steps
}

// elements is about how many elements the sets of the service have.
func (s Service) elements() int {
	n := s.Own.Len() + 2*s.Heard().Len() + s.Successor.Len()
	for _, sole := range s.Relay.Sole {
		n += sole.Len()
	}
	return n
}
