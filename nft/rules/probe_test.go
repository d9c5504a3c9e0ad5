package rules

import (
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/xt"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// Probe names a missing feature and what would bring it, and leaves no trace. No kernel has an
// xtables target of this name.
func TestProbeNamesAMissingFeature(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	tables := open(w)
	none := clause{text: "EARSHOT-NONE", exprs: []expr.Any{&expr.Target{Name: "EARSHOT-NONE", Info: &xt.Unknown{}}}}
	for _, f := range requiredFeatures() {
		if f := tables.probe(f); f.Severity != spec.OK {
			t.Errorf("finding %+v", f)
		}
	}
	bad := tables.probe(feature{name: "mind reading", needs: "Linux 99", modules: []string{"mind"}, uses: withRules(inet, nil, when(none))})
	var unsupported *spec.UnsupportedError
	if bad.Severity != spec.Fail || !errors.As(bad.Err, &unsupported) || !errors.Is(bad.Err, errors.ErrUnsupported) {
		t.Fatalf("finding %+v has no UnsupportedError", bad)
	}
	if text := bad.Err.Error(); !strings.Contains(text, "mind reading") || !strings.Contains(text, "Linux 99") {
		t.Errorf("error %q names neither the feature nor what brings it", text)
	}
	if !strings.Contains(bad.Fix, "modprobe mind") {
		t.Errorf("hint %q does not name the module", bad.Fix)
	}
	if w.List() != "" {
		t.Errorf("the probe left %s", w.List())
	}
}

// Older kernels lack some kinds of sets. The probe tries each kind that the rules always have.
func TestProbeTriesEachKindOfSet(t *testing.T) {
	type kind struct{ concatenated, timeout bool }
	kindOf := func(s set) kind { return kind{strings.Contains(s.key.Name, " . "), s.timeout} }
	tried := map[kind]bool{}
	for _, f := range requiredFeatures() {
		for _, s := range f.uses.sets {
			tried[kindOf(s)] = true
		}
	}
	tables, err := render(nfttest.WithQueue(1, ownAll()), environment{renewals: renewalLengths(time.Second)})
	require.NoError(t, err)
	for _, table := range tables {
		for _, s := range table.sets {
			assert.True(t, tried[kindOf(s)], "set %s: no required feature has such a set", s.name)
		}
	}
}

// A table that no kernel takes is a missing feature. This kernel has all that are required.
func TestProbeFindsAMissingFeature(t *testing.T) {
	t.Parallel()
	tables := open(nfttest.NewTestbed(t))
	if err := tables.try(feature{name: "set", uses: withRules(inet, nil, when(inSet("no-such-set")))}); err == nil {
		t.Error("a rule with a missing set passed")
	}
	for _, f := range requiredFeatures() {
		assert.NoError(t, tables.try(f), f.name)
	}
}

// Probe says whether conntrack's timeouts can be set: without them, it is full ten times as soon.
func TestProbeCoversTimeouts(t *testing.T) {
	t.Parallel()
	tables := open(nfttest.NewTestbed(t))
	if all := tables.Probe(nil); !slices.ContainsFunc(all, func(f spec.Finding) bool { return f.What == forgetFeature().name }) {
		t.Errorf("no finding about timeouts in %+v", all)
	}
}

// The agent probes for `earshot check` while it reads and writes its own tables. With -race, this finds
// any state that the nftables library shares between connections.
func TestProbesBesideTheAgent(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	var probes sync.WaitGroup
	for range 3 {
		tables := open(w)
		probes.Go(func() {
			for range 3 {
				assert.NoError(t, tables.tryTogether(forgetFeature()))
			}
		})
	}
	tables := open(w)
	for range 3 {
		tables.seen = 0 // so that all is read again
		if write(t, tables, spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}}) {
			t.Error("the timeouts of a probe got into the agent's rules")
		}
	}
	probes.Wait()
}
