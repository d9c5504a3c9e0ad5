package spec

import "earshot/hashmode"

// MostRehashed limits the services that get another hash in one transaction, by the elements of their sets before and
// after. A kernel takes some microseconds to change one, and does nothing else on that processor meanwhile. The sets of
// larger services are filled in many transactions.
const MostRehashed = 10_000

// mostFilled limits the elements of the services that are filled in one step. Clients who connect meanwhile try again
// after a second.
const mostFilled = 100_000

// Steps returns the rulesets to apply between an earlier ruleset and rs. In each step, some more services are as in rs.
// There are steps only if services get another hash, which changes all their buckets at once. They must also have many
// buckets together, or buckets in which this node is the successor.
func (rs Ruleset) Steps(before Ruleset) (steps []Ruleset) {
	if rs.Claim || before.Claim || rs.QueuePackets != before.QueuePackets || len(rs.Services) != len(before.Services) {
		return nil
	}
	now := before.Clone()
	succeeds := false
	for i, s := range rs.Services {
		b := &now.Services[i]
		if s.Name != b.Name {
			return nil
		}
		if s.Hash != b.Hash && !b.Successor.Empty() {
			b.Successor = hashmode.Set{}
			succeeds = true
		}
	}
	if succeeds { // these buckets go first: that changes no rule, and leaves room in the steps that do
		steps = append(steps, now.Clone())
	}
	inStep, most := 0, 0
	for i, s := range rs.Services {
		b := now.Services[i]
		n := 0
		if s.Hash != b.Hash {
			n = b.elements() + s.elements()
		}
		if inStep > 0 && inStep+n > most && now.Check() == nil {
			steps = append(steps, now.Clone())
			inStep = 0
		}
		if inStep == 0 {
			most = MostRehashed
			if n > most {
				most = mostFilled
			}
		}
		now.Services[i] = s
		inStep = inStep + n
	}
	return steps
}

// elements is about how many elements the sets of the service have.
func (s Service) elements() int {
	n := s.Own.Len() + 2*s.Concerned().Len() + s.Successor.Len()
	for _, sole := range s.Relay.Sole {
		n += sole.Len()
	}
	return n
}
