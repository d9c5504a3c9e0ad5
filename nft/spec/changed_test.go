package spec

import (
	"net"
	"net/netip"
	"reflect"
	"testing"
	"time"

	"earshot/hashmode"
)

// Changed misses no field: a service that it leaves out stays in the kernel as it is.
func TestChangedComparesEveryField(t *testing.T) {
	others := map[reflect.Type]any{
		reflect.TypeFor[string]():           "other",
		reflect.TypeFor[netip.Addr]():       netip.MustParseAddr("192.0.2.1"),
		reflect.TypeFor[net.HardwareAddr](): net.HardwareAddr{1, 0, 0x5e, 0, 0, 1},
		reflect.TypeFor[hashmode.Spec]():    hashmode.Spec{Buckets: 7},
		reflect.TypeFor[[]Port]():           []Port{{Protocol: TCP, Number: 80}},
		reflect.TypeFor[hashmode.Set]():     hashmode.NewSet(7),
		reflect.TypeFor[Relay]():            Relay{Self: NodeMAC{2}},
		reflect.TypeFor[NodeMAC]():          NodeMAC{2},
		reflect.TypeFor[bool]():             true,
		reflect.TypeFor[time.Duration]():    time.Second,
	}
	before := Ruleset{Index: 1, Services: []Service{{Name: "a"}, {Name: "b"}}}
	if changed, ok := before.Changed(before); !ok || len(changed) > 0 {
		t.Errorf("nothing has changed, and it says %v, %v", changed, ok)
	}
	for i := range reflect.TypeFor[Service]().NumField() {
		field := reflect.TypeFor[Service]().Field(i)
		now := before.Clone()
		reflect.ValueOf(&now.Services[1]).Elem().Field(i).Set(reflect.ValueOf(others[field.Type]))
		changed, ok := now.Changed(before)
		if sets := field.Type == reflect.TypeFor[hashmode.Set]() || field.Name == "Refuse"; ok != sets || sets && (len(changed) != 1 || changed[0].Name != "b") {
			t.Errorf("%s has changed, and it says %v, %v", field.Name, changed, ok)
		}
	}
	for _, now := range []Ruleset{{Services: before.Services, QueuePackets: true}, {Services: before.Services, KeepSYNs: 1}, {Services: before.Services[:1]}} {
		if _, ok := now.Changed(before); ok {
			t.Errorf("only buckets have changed in %+v", now)
		}
	}
}
