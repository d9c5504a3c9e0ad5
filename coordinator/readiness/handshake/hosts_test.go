package handshake

import (
	"net/netip"
	"testing"
	"time"

	"earshot/nft/spec"
)

func flowOf(host int, protocol spec.Protocol) spec.Flow {
	return spec.Flow{Protocol: protocol, Client: netip.AddrPortFrom(netip.AddrFrom4([4]byte{198, 18, byte(host >> 8), byte(host)}), 1024)}
}

func TestWhatASampleShowsOfItsHostF4(t *testing.T) {
	at, tcp, udp := time.Now(), flowOf(1, spec.TCP), flowOf(1, spec.UDP)
	for name, c := range map[string]struct {
		result
		want Host
	}{
		"a handshake":          {result{Flow: tcp, step: spec.StepComplete}, Host{Admitted: true, Received: at}},
		"just a moment ago":    {result{Flow: tcp, step: spec.StepComplete, early: true}, Host{Admitted: true, Received: at}},
		"a half-open scan":     {result{Flow: tcp, step: spec.StepAborted}, Host{Admitted: true, Received: at}},
		"a reply may get lost": {result{Flow: udp, step: spec.StepComplete}, Host{Admitted: true}},
		"it tries again":       {result{Flow: tcp, step: spec.StepNoACK, proven: true}, Host{Admitted: true, Missed: at}},
		"it may be forged":     {result{Flow: tcp, step: spec.StepNoACK}, Host{Admitted: true}},
		"it is dropped":        {result{Flow: tcp, step: spec.StepDropped, proven: true}, Host{Missed: at, Dropped: true}},
		"the server restarts":  {result{Flow: tcp, step: spec.StepReset, proven: true}, Host{}},
	} {
		c.began, c.want.Came, c.want.Addr = at, at, tcp.Client.Addr()
		got := hosts{}.note(c.result)
		if len(got) != 1 || got[0] != c.want {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

func TestAScanPushesNoClientOutF4(t *testing.T) {
	client := result{Flow: flowOf(0, spec.TCP), step: spec.StepComplete}
	all := hosts{}.note(client).note(client)
	for i := range 3 * keptHosts {
		all = all.note(result{Flow: flowOf(1+i, spec.TCP), step: spec.StepDropped})
	}
	if len(all) != keptHosts || all[0].Addr != client.Client.Addr() || all[1].Admitted {
		t.Errorf("%d hosts, the first are %+v", len(all), all[:2])
	}
}
