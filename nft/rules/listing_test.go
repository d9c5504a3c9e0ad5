package rules

import (
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/google/nftables"
	"github.com/stretchr/testify/require"

	"earshot/hashmode"
	"earshot/nft/nfttest"
	"earshot/nft/spec"
)

// openListable is open without the features for which the installed nft has no words: before 1.0.1 it
// does not know the egress hook.
func openListable(t *testing.T, w *nfttest.Testbed) *Tables {
	t.Helper()
	tables := open(w)
	const egress = `table netdev t { chain c { type filter hook egress device "lo" priority 0; }; }`
	if _, err := w.Node.NFT(egress, "-c", "-f", "-"); err != nil {
		tables.can.egress, tables.lengths, tables.noPacketRenewal = false, nil, err
	}
	return tables
}

// backstopListing ends with the nft that loads it.
var backstopListing = regexp.MustCompile(`(?ms)^table inet ` + BackstopName + `.*?^}\n`)

// mustLoad loads a listing of the node on another machine, and returns what nft lists there.
func mustLoad(t *testing.T, tables *Tables, list string) string {
	t.Helper()
	other := nfttest.NewTestbed(t)
	if out, err := other.Node.NFT("flush ruleset\n"+nfttest.Loadable(list, tables.QueueKind()), "-f", "-"); err != nil {
		t.Fatalf("nft -f: %v\n%s", err, out)
	}
	return other.List()
}

// People keep a firewall with `nft list ruleset > /etc/nftables.conf`. nft takes the file back, and
// lists the same again.
func TestListingLoads(t *testing.T) {
	t.Parallel()
	for name, rs := range examples() {
		t.Run(name, func(t *testing.T) {
			w := nfttest.NewTestbed(t)
			tables := openListable(t, w)
			_, err := tables.Read()
			require.NoError(t, err)
			require.NoError(t, tables.UseRelay(exampleLinks()))
			_, _, err = tables.Write(rs, nil, map[string]int{"eth1": 0})
			require.NoError(t, err)
			require.NoError(t, tables.Lease(time.Now().Add(time.Hour)))
			list := w.List()
			kept := backstopListing.ReplaceAllString(list, "")
			if again := mustLoad(t, tables, list); strings.Count(again, "\n") != strings.Count(kept, "\n") {
				t.Errorf("listed\n%s\nthen\n%s", list, again)
			}
			if out, err := w.Node.NFT("", "-j", "list", "ruleset"); err != nil {
				t.Errorf("nft -j list ruleset: %v\n%s", err, out)
			}
		})
	}
}

// During a move, buckets are in all states, and the sets hold flows of every kind.
func TestListingLoadsDuringAMove(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	tables := openListable(t, w)
	rs := examples()["hold"]
	for i, s := range rs.Services {
		rs.Services[i] = countingNew(refusing(s))
	}
	write(t, tables, rs)
	rs.Index++
	rs.Services[0].Own, rs.Services[0].Draining = hashmode.Range(0, 6), hashmode.Range(7, 7).Union(rs.Services[0].Draining)
	require.NoError(t, tables.Update(rs))
	require.NoError(t, tables.NotePrograms([]uint32{7}))
	var flows []spec.Flow
	for _, v6 := range []bool{false, true} {
		client := netip.AddrPortFrom(nfttest.Remote(v6, 77), 4000)
		flows = append(flows, nfttest.UDPTo(client, 80).Flow(), nfttest.ESPTo(client).Flow(), nfttest.Echo(client, nfttest.SharedIP(v6), 4242, 1).Flow())
	}
	var list string
	nfttest.Eventually(t, "a listing with the flows of other nodes", func() bool {
		require.NoError(t, tables.SetQueueRead(spec.VerdictTimeout))
		require.NoError(t, tables.AddPeerFlows(flows, spec.PeerOwnsTime))
		list = w.List()
		return strings.Count(list, "10.0.0.77") == 3 && strings.Count(list, "2001:db8::4d") == 3 && strings.Count(list, "4242 timeout") == 2
	})
	mustLoad(t, tables, list)
}

// The kernel refuses to load an element that expires later than its timeout, which a long renewal after a
// short one must therefore not leave behind.
func TestListingLoadsAfterAnyRenewal(t *testing.T) {
	t.Parallel()
	const lease = time.Minute // so the lease outlasts a listing on a busy machine
	w := nfttest.NewTestbed(t)
	start := func() *Tables {
		tables := open(w)
		needPacketRenewal(t, tables)
		tables.usual, tables.lengths = lease, renewalLengths(lease)
		write(t, tables, spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}})
		return tables
	}
	tables := start()
	renew := func(percents ...time.Duration) {
		t.Helper()
		for _, percent := range percents {
			require.NoError(t, tables.Lease(time.Now().Add(lease*percent/100)))
			require.NoError(t, tables.LeaseProblem())
			assertLeaseElements(t, tables)
		}
	}
	renew(30, 50, 100, 30, 100)
	require.NoError(t, tables.EndLease())
	renew(30, 100)
	require.NoError(t, tables.EndLease())
	renew(30)
	tables = start() // the next agent does not know how the lease began
	renew(100)
	if listable := openListable(t, w); listable.noPacketRenewal == nil {
		mustLoad(t, tables, w.List())
	}
}

func assertLeaseElements(t *testing.T, tables *Tables) {
	t.Helper()
	require.NoError(t, tables.conn.Read(func(c *nftables.Conn) error {
		for _, f := range []nftables.TableFamily{netdev, inet} {
			elements, err := c.GetSetElements(&nftables.Set{Table: tableOf(f), Name: setLease})
			require.NoError(t, err)
			spare, err := c.GetSetElements(&nftables.Set{Table: tableOf(f), Name: setSpare})
			require.NoError(t, err)
			if len(elements) != len(protocols(f)) || len(spare) > 0 {
				t.Errorf("table %s: %d elements in the lease, and %d spare ones", familyName(f), len(elements), len(spare))
			}
			for _, e := range elements {
				if e.Expires > e.Timeout {
					t.Errorf("table %s: timeout %v expires %v", familyName(f), e.Timeout, e.Expires)
				}
			}
		}
		return nil
	}))
}

// needPacketRenewal skips a test on a kernel whose packets cannot renew the lease.
func needPacketRenewal(t testing.TB, tables *Tables) {
	t.Helper()
	nfttest.NeedPacketRenewal(t)
	require.NoError(t, tables.noPacketRenewal)
}

// nft 0.9.8 loads the keys of the states' map with their bytes swapped. Such elements would leave no room
// for the right ones.
func TestMapWithSwappedKeysIsReplaced(t *testing.T) {
	t.Parallel()
	w := nfttest.NewTestbed(t)
	tables, rs := open(w), spec.Ruleset{Index: 1, Services: []spec.Service{ownAll()}}
	write(t, tables, rs)
	require.NoError(t, tables.marks.Transact(func(c *nftables.Conn) error {
		states := &nftables.Set{Table: tableOf(inet), Name: mapStates("web")}
		c.FlushSet(states)
		var swapped []nftables.SetElement
		for b := range uint32(16) {
			swapped = append(swapped, nftables.SetElement{Key: host32(b << 24), Val: host32(uint32(stateOwn))})
		}
		return c.SetAddElements(states, swapped)
	}))
	if !write(t, tables, rs) || write(t, tables, rs) {
		t.Error("the first write is to repair the map, and the second to find it right")
	}
}

// nft 0.9.8 crashes when it lists such a rule, and with it the host's whole ruleset. Only make kernels has that nft.
func TestNoRuleReadsAHeaderAfterAnUnknownProtocol(t *testing.T) {
	crashes := regexp.MustCompile(`.*l4proto \d+ .*(@th,|\bth [sd]port).*`)
	for name, rs := range examples() {
		for _, found := range crashes.FindAllString(textOf(t, rs, spec.QueueTarget, true), -1) {
			t.Errorf("%s: match the protocol last in: %s", name, strings.TrimSpace(found))
		}
	}
}
