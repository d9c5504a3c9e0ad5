package survivor

import (
	"context"
	"errors"
	"strings"
	"testing"

	"earshot/raftstore/cluster"
)

// claimSteps is a lease and a kernel that note what they are asked to do. One step may fail.
type claimSteps struct {
	fakeLease
	fakeKernel
	fails string
	asked []string
}

func (s *claimSteps) do(step string) error {
	s.asked = append(s.asked, step)
	if step == s.fails {
		return errors.ErrUnsupported
	}
	return nil
}

func (s *claimSteps) BeginClaim() bool { return s.do("begin") == nil }
func (s *claimSteps) Revoke() error    { return s.do("revoke") }
func (s *claimSteps) EndClaim()        { s.asked = append(s.asked, "end") }

func (s *claimSteps) AnswerAll(_ context.Context, st *cluster.State) error {
	if st == nil {
		return s.do("close")
	}
	return s.do("open")
}

func TestAClaimIsAnnouncedWhileTheKernelMayHaveItS10(t *testing.T) {
	claim := (*lonely).claim
	for name, c := range map[string]struct {
		do            func(*lonely, context.Context)
		fails, steps  string
		before, after bool // the claim is announced
	}{
		"it begins":               {claim, "", "begin open", false, true},
		"a grant was faster":      {claim, "begin", "begin", false, false},
		"the kernel refuses it":   {claim, "open", "begin open revoke close end", false, false},
		"it is withdrawn":         {(*lonely).withdraw, "", "revoke close end", true, false},
		"its lease stays":         {(*lonely).withdraw, "revoke", "revoke", true, true},
		"its rules stay":          {(*lonely).withdraw, "close", "revoke close", true, true},
		"the log has it":          {(*lonely).enter, "", "close end", true, false},
		"the map cannot be taken": {(*lonely).enter, "close", "close", true, true},
	} {
		l := newLonely(t)
		parts := &claimSteps{fails: c.fails}
		l.Lease, l.Kernel = parts, parts
		l.setClaiming(c.before)
		c.do(l, t.Context())
		steps := strings.Join(parts.asked, " ")
		if steps != c.steps || l.claims() != c.after {
			t.Errorf("%s: steps %q and claims %v, want %q and %v", name, steps, l.claims(), c.steps, c.after)
		}
	}
}
