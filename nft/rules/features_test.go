package rules

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// A kernel that cannot count gets no rules for it, and lets clients in. The probe says what it
// lacks.
func TestKernelThatCannotCount(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	tables := open(w)
	service := countingNew(ownAll())
	var findings []spec.Finding
	for _, f := range tables.Probe([]spec.Service{service, other()}) {
		if f.Service != "" {
			findings = append(findings, f)
		}
	}
	if len(findings) != 1 || findings[0].Severity != spec.OK || findings[0].Service != "web" {
		t.Errorf("findings %+v", findings)
	}
	tables.can.count = false
	leased(t, tables, service)
	if strings.Contains(w.List(), "web_new") {
		t.Errorf("the rules are there:\n%s", w.List())
	}
	if all, err := tables.NewFlows([]spec.Service{service}); err != nil || len(all) != 0 {
		t.Errorf("counted %v, %v", all, err)
	}
	if w.Observer().Passed(nfttest.TCPTo80(nfttest.ClientOf(false, service.Hash, 5, 0), nfttest.SYN)) != 1 {
		t.Error("a client is not let in")
	}
}

// Features are tried together, because the kernel takes long to take a transaction back. One that is missing
// hides no other.
func TestFeaturesAreTriedTogether(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	tables := open(w)
	for _, f := range requiredFeatures() {
		if nfttest.HasLinux(t, 5, 16) && !slices.ContainsFunc(tables.seenFeatures, func(seen feature) bool { return seen.name == f.name }) {
			t.Errorf("%s was not tried when the tables were opened, or this kernel lacks a feature", f.name)
		}
	}
	queue := queueFeature(tables.can.queue)
	if nfttest.HasLinux(t, 5, 16) && tables.can.queue != spec.QueueNone &&
		!slices.ContainsFunc(tables.seenFeatures, func(seen feature) bool { return seen.name == queue.name }) {
		t.Error("the queue took a transaction of its own")
	}
	missing := feature{uses: withRules(inet, nil, when(inSet("no-such-set")))}
	assert.Error(t, tables.tryTogether(append(requiredFeatures(), missing)...), "a missing feature was found")
	if err := tables.tryTogether(requiredFeatures()...); err != nil || w.List() != "" {
		t.Errorf("%v; left: %s", err, w.List())
	}
}

// A kernel that cannot refuse gets no rules for it, and lets clients in.
func TestKernelThatCannotRefuse(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	tables := open(w)
	tables.can.reject = false
	w.Share()
	w.Serve()
	leased(t, tables, refusing(ownAll()))
	w.Handshake(w.Observer(), nfttest.ClientOf(false, ownAll().Hash, 5, 0))
}

// Without a queue the rules are those of a ruleset that queues nothing.
func TestKernelWithoutQueue(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	tables := open(w)
	tables.can.queue = spec.QueueNone
	if f := tables.probeQueue(); f.Severity != spec.Warn || f.Fix == "" || !strings.Contains(f.What, "queue") {
		t.Errorf("finding %+v", f)
	}
	rs := nfttest.WithQueue(1, nfttest.InState(false, "take", 5))
	write(t, tables, rs)
	tables.Resync()
	assert.False(t, write(t, tables, rs), "the kernel does not have what was written")
	require.NoError(t, tables.Lease(time.Now().Add(time.Hour)))
	o := w.Observer()
	client := nfttest.ClientOf(false, ownAll().Hash, 5, 0)
	if o.Passed(nfttest.UDPTo(client, 80))+o.Passed(nfttest.TCPTo80(client, nfttest.SYN)) != 0 {
		t.Error("what is to be taken passed")
	}
	write(t, tables, nfttest.WithQueue(2, nfttest.InState(false, "inherit", 5)))
	assert.Equal(t, 1, o.Passed(nfttest.UDPTo(client, 80)), "what is inherited did not pass")
}

func TestProbeQueue(t *testing.T) {
	t.Parallel()
	tables := open(nfttest.NewTestbed(t))
	all := tables.Probe(nil)
	if !slices.ContainsFunc(all, func(f spec.Finding) bool {
		return f.Severity == spec.OK && f.Fix == "" && strings.Contains(f.What, "queue for packets")
	}) {
		t.Errorf("the probe does not name the queue: %+v", all)
	}
}

// More flows of other nodes than the set has room for are no error: their packets are queued again.
func TestMoreFlowsOfOtherNodesThanFit(t *testing.T) {
	t.Parallel()
	tables := open(nfttest.NewTestbed(t))
	write(t, tables, nfttest.WithQueue(1, ownAll()))
	const atOnce = 10_000
	for from := uint32(0); from < maxPeerFlows+2*atOnce; from += atOnce {
		var flows []spec.Flow
		for i := range uint32(atOnce) {
			client := netip.AddrPortFrom(nfttest.Remote(false, from+i), 3000)
			flows = append(flows, nfttest.UDPTo(client, 80).Flow())
		}
		require.NoError(t, tables.AddPeerFlows(flows, spec.PeerOwnsTime))
	}
	require.NoError(t, tables.ForgetPeerFlows())
	require.NoError(t, tables.AddPeerFlows([]spec.Flow{nfttest.UDPTo(nfttest.ClientOf(false, ownAll().Hash, 5, 0), 80).Flow()}, spec.PeerOwnsTime))
}
