package cluster

import (
	"errors"
	"fmt"
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"earshot/hashmode"
)

// relayed is a cluster of three nodes that share the buckets of the service web.
type relayed struct {
	*testing.T
	*State
}

var relayedAddress = netip.MustParsePrefix("192.0.2.20/24")

func relayedService(name, mode string, address netip.Prefix) Definition {
	return Definition{Name: name, Address: address, Hash: hashmode.SourceIP, Buckets: 6, MAC: "01:00:5e:00:02:14", MACMode: mode, Ports: []string{"tcp/80"}}
}

func newRelayed(t *testing.T) *relayed {
	r := &relayed{t, NewState()}
	for _, name := range []string{"a", "b", "c"} {
		r.must(Command{Join: &Join{Name: name, ServerID: name, Weight: 1, Reads: CommandFormat}})
	}
	r.must(Command{Define: &Define{Definition: relayedService("web", "multicast", relayedAddress), Seed: 1}})
	r.deal("web")
	return r
}

func (r *relayed) must(c Command) {
	r.Helper()
	var err error
	r.State, err = r.Apply(r.Index+1, 1, c)
	require.NoError(r, err)
}

func (r *relayed) deal(service string) {
	r.Helper()
	r.must(Command{Assign: &Assign{Epoch: r.Epoch, Moves: []Move{{service, "0-1", "a"}, {service, "2-3", "b"}, {service, "4-5", "c"}}}})
}

func (r *relayed) mode(mode string) Command {
	was, is := r.Services["web"].Definition, r.Services["web"].Definition
	is.MACMode = mode
	return Command{ChangeServices: &ChangeServices{Changes: []ServiceChange{{Service: "web", Was: &was, Definition: &is}}}}
}

func (r *relayed) report(address netip.Addr, nodes ...string) {
	r.Helper()
	c := SetMACs{Nodes: map[string]map[string]string{}}
	for _, name := range nodes {
		c.Nodes[name] = map[string]string{address.String(): "02:00:00:00:00:0" + name}
	}
	r.must(Command{SetMACs: &c})
}

func TestARunningServiceBecomesUnicastWhenAllMACsAreKnownU9(t *testing.T) {
	r := newRelayed(t)
	r.must(r.mode(MACModeUnicast))
	r.report(relayedAddress.Addr(), "a", "b")
	if v := r.Services["web"]; !v.Relay.On() || v.Relay.Unicast || len(r.Eligible("web")) != 3 {
		t.Fatalf("without the MAC of c: %+v, eligible %v", v.Relay, r.Eligible("web"))
	}
	r.report(relayedAddress.Addr(), "c")
	if !r.Services["web"].Relay.Unicast {
		t.Fatal("not unicast with all MACs")
	}
	r.must(Command{Join: &Join{Name: "d", ServerID: "d", Weight: 1, Reads: CommandFormat}})
	if r.Eligible("web")["d"] || !r.Services["web"].Relay.Unicast {
		t.Errorf("after a join: eligible %v, %+v", r.Eligible("web"), r.Services["web"].Relay)
	}
	r.must(r.mode("multicast"))
	if v := r.Services["web"]; v.Relay != (Relay{Since: r.Index}) || r.Format() != 7 || len(r.Entries()) > 0 {
		t.Errorf("after the change back: %+v, format %d, entries %v", v.Relay, r.Format(), r.Entries())
	}
	data, _ := r.Encode()
	if read, err := DecodeState(data); err != nil || !reflect.DeepEqual(read.Nodes, r.Nodes) || read.Sum() != r.Sum() {
		t.Errorf("the snapshot differs: %v", err)
	}
	was := r.Services["web"].Definition
	r.must(Command{ChangeServices: &ChangeServices{Changes: []ServiceChange{{Service: "web", Was: &was}}}})
	if macs := r.Nodes["a"].MACs; macs != nil {
		t.Errorf("MACs of a removed address: %v", macs)
	}
}

func TestAllServicesOfAnAddressAreUnicastIfOneIs(t *testing.T) {
	r := newRelayed(t)
	r.must(r.mode(MACModeUnicast))
	r.report(relayedAddress.Addr(), "a", "b", "c")
	mail := relayedService("mail", "multicast", relayedAddress)
	mail.Ports = []string{"tcp/25"}
	r.must(Command{Define: &Define{Definition: mail, Seed: 1}})
	if got := r.Services["mail"].Relay; !got.Unicast || got != r.Services["web"].Relay {
		t.Errorf("mail has %+v, web %+v", got, r.Services["web"].Relay)
	}
}

func TestOnlyMACsOfRelayedAddressesAreKept(t *testing.T) {
	r := newRelayed(t)
	r.report(relayedAddress.Addr(), "a")
	r.must(r.mode(MACModeUnicast))
	for _, mac := range []string{"", "nonsense", "01:00:5e:00:00:01"} {
		r.must(Command{SetMACs: &SetMACs{Nodes: map[string]map[string]string{"a": {relayedAddress.Addr().String(): mac}}}})
	}
	if macs := r.Nodes["a"].MACs; macs != nil {
		t.Errorf("a has %v", macs)
	}
}

func TestUnicastIsRefusedWithTheNamesOfOlderNodes(t *testing.T) {
	r := newRelayed(t)
	for _, name := range []string{"a", "c"} {
		r.must(Command{Join: &Join{Name: name, ServerID: name, Weight: 1, Reads: 6}})
	}
	err := r.CheckReadable(r.mode(MACModeUnicast), nil)
	if !errors.Is(err, ErrOldNode) || !strings.Contains(err.Error(), "a, c must run 0.3.0 or later") {
		t.Errorf("got %v", err)
	}
}

func TestTheEntryU5(t *testing.T) {
	r := newRelayed(t)
	r.must(r.mode(MACModeUnicast))
	r.report(relayedAddress.Addr(), "a", "b", "c")
	for _, step := range []struct {
		do   Command
		want string
	}{
		{Command{Pin: &Pin{Service: "web", Buckets: "0", Node: "c"}}, "c"},
		{Command{RestartLease: &RestartLease{Node: "c", For: 1}}, "a"},
		{Command{SetReadiness: &SetReadiness{Node: "a", NotReady: map[string]string{"web": "cut off"}}}, "b"},
		{Command{SetOut: &SetOut{Node: "b", Out: true}}, "c"},
	} {
		if r.must(step.do); r.Entries()[relayedAddress.Addr()] != step.want {
			t.Fatalf("entries %v, want %s", r.Entries(), step.want)
		}
	}
	if entry := r.WithFailed("c").Entries()[relayedAddress.Addr()]; entry != "a" {
		t.Errorf("after the death of c: %q", entry)
	}
}

func TestAddressesGetDifferentEntriesU5(t *testing.T) {
	r := newRelayed(t)
	for i := range 9 {
		d := relayedService(fmt.Sprint("s", i), MACModeUnicast, netip.MustParsePrefix(fmt.Sprintf("192.0.2.3%d/24", i)))
		r.must(Command{Define: &Define{Definition: d, Seed: 1}})
		r.report(d.Address.Addr(), "a", "b", "c")
		r.deal(d.Name)
	}
	count := map[string]int{}
	for _, entry := range r.Entries() {
		count[entry]++
	}
	if len(count) != 3 {
		t.Errorf("entries by node: %v", count)
	}
}
