package rules

import (
	"maps"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/nftables/expr"
	"github.com/google/nftables/userdata"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// Every rule that counts packets says why, in words that metrics can tell apart.
func TestEveryCountHasAReason(t *testing.T) {
	uninteresting := regexp.MustCompile(`^(renewal: .*|a peer announces .*|other interface|the server here fails its check|(traffic|connections) (to|from) .*|.* entry.*|an agent looks for strangers|no address to ask from|a test handshake .*)$`)
	for name, rs := range examples() {
		tables, err := render(rs, environment{queue: spec.QueueTarget, egress: true, renewals: renewalLengths(time.Second)})
		require.NoError(t, err)
		for _, table := range tables {
			for _, ch := range table.chains {
				for _, r := range ch.rules {
					if strings.Contains(r.text(), "counter") && reasonOf(r.comment) == "" && !uninteresting.MatchString(r.comment) {
						t.Errorf("%s, chain %s: no reason is known for %q", name, ch.name, r.comment)
					}
				}
			}
		}
	}
}

// Rules that are written anew begin to count at zero. The sums go on.
func TestPacketsAreCountedAcrossRewrites(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	tables := open(w)
	web := nfttest.Web(false, hashmode.Range(0, 4), hashmode.Set{}, hashmode.Set{})
	foreign := nfttest.TCPTo80(nfttest.ClientOf(false, web.Hash, 5, 0), nfttest.SYN)
	o := w.Observer()
	for round := range uint64(2) {
		services := []spec.Service{web, other()}[:1+round] // another structure, so other rules
		leased(t, tables, services...)
		_, err := tables.Packets()
		require.NoError(t, err)
		require.Zero(t, o.Passed(foreign), "a foreign packet passed")
		sums, err := tables.Packets()
		if got := sums[spec.Packets{Service: "web", Reason: spec.Foreign}]; err != nil || got != round+1 {
			t.Fatalf("round %d: %d foreign packets, %v, in %v", round, got, err, sums)
		}
	}
}

// The counters are read in one request for each table. The nftables library, which asks for each chain
// alone, finds the same.
func TestCountersAreThoseOfAllRules(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	tables := open(w)
	foreign := nfttest.TCPTo80(nfttest.ClientOf(false, nfttest.Web(false, hashmode.Set{}, hashmode.Set{}, hashmode.Set{}).Hash, 5, 0), nfttest.SYN)
	o := w.Observer()
	counted, services := uint64(0), map[string]bool{}
	for name, rs := range examples() {
		write(t, tables, rs)
		o.Passed(foreign)
		k, err := tables.readKernel(kernel{})
		require.NoError(t, err)
		want := map[ruleID]count{}
		for family, table := range k.tables {
			for chain, c := range table.chains {
				for _, r := range rulesOf(t, tables, family, c) {
					comment, _ := userdata.GetString(r.UserData, userdata.TypeComment)
					if reason := reasonOf(comment); reason != "" {
						want[ruleID{family, chain, r.Handle}] = countOf(chain, reason, r.Exprs)
					}
				}
			}
		}
		got, err := countsOfRules(tables.packets.rules)
		require.NoError(t, err)
		if !maps.Equal(got, want) {
			t.Errorf("%s: read %v, want %v", name, got, want)
		}
		for _, c := range got {
			counted += c.packets
			services[c.kind.Service] = true
		}
	}
	if counted == 0 || len(services) < 3 {
		t.Errorf("%d packets of the services %v: the test shows nothing", counted, services)
	}
}

func countOf(chain string, reason spec.Reason, exprs []expr.Any) count {
	c := count{kind: spec.Packets{Reason: reason}}
	for _, prefix := range []string{chainService(""), chainSent(""), chainRefuse("")} {
		if service, ok := strings.CutPrefix(chain, prefix); ok {
			c.kind.Service = service
		}
	}
	for _, e := range exprs {
		switch e := e.(type) {
		case *expr.Counter:
			c.packets = e.Packets
		case *expr.Lookup:
			if service, ok := strings.CutSuffix(e.SetName, setHeard("")); ok {
				c.kind.Service = service
			}
		}
	}
	return c
}
