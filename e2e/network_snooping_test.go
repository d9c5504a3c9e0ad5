package e2e

import (
	"errors"
	"flag"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
	"earshot/e2e/load"
)

var querierFor = flag.Duration("querier", 0, "how long a bridge's querier is about, at its usual pace; 0: some seconds, at a quick one")

// clusterWithoutFallback has ports that drop foreign source addresses, so the nodes cannot relay.
func clusterWithoutFallback(t *testing.T, o lab.Options) *lab.Lab {
	t.Helper()
	l := newLab(t, o)
	for _, n := range l.Nodes {
		for name, foreign := range map[string]string{"four": "ip saddr != { 0.0.0.0, 192.168.56.0/24 }", "six": "ip6 saddr != { ::, fe80::/10, " + sixthAddr.String() + "/64 }"} {
			guard, _ := filter("bridge", name, "type filter hook forward priority 0", fmt.Sprintf("iifname %q %s drop", n.Port.SwitchPort(), foreign))
			shellBy(t, l.Service.Run, guard)
		}
	}
	startAgents(t, l)
	return l
}

// A bridge snoops and has a querier. With a stealth MAC that does no harm. With a multicast MAC, no
// frames arrive if the bridge looks at the packets' addresses. Then each of the two documented
// settings helps.
func TestABridgeThatSnoops(t *testing.T) {
	longTest(t)
	for _, mode := range []string{"stealth", "multicast"} {
		t.Run(mode, func(t *testing.T) {
			four, six := web("sourceip-sourceport", "tcp/80"), web("sourceip-sourceport", "tcp/80")
			six.Address = sixthAddr.String() + "/64"
			four.MACMode, six.MACMode = mode, mode
			l := clusterWithoutFallback(t, lab.Options{Nodes: 3, Snooping: true, Services: map[string]lab.Service{"four": four, "six": six}})
			length := *querierFor
			if length == 0 {
				length = 5 * time.Second
				require.NoError(t, l.Service.QuickQuerier())
			}
			if mode == "stealth" {
				if failed := askBoth(t, l, length, formLimit); failed > 0 {
					t.Errorf("%d requests failed", failed)
				}
				return
			}
			if askBoth(t, l, length, soon) == 0 {
				return // this bridge looks only at the MAC
			}
			knob := func(value string) {
				for _, n := range l.Nodes {
					require.NoError(t, n.Port.SetPort("multicast_router", value))
				}
			}
			knob("2")
			answeredAgain(t, l, "mcast_router 2 on the nodes' ports", length)
			knob("1")
			lab.Eventually(t, moveLimit, "the setting is restored, and requests are lost again", func() error {
				if askBoth(t, l, time.Second, soon) == 0 {
					return errors.New("every request answered")
				}
				return nil
			})
			require.NoError(t, l.Service.Set("multicast_snooping", "0"))
			answeredAgain(t, l, "snooping off", length)
		})
	}
}

// answeredAgain demands that every request is answered again soon.
func answeredAgain(t *testing.T, l *lab.Lab, how string, length time.Duration) {
	t.Helper()
	after := lab.Eventually(t, moveLimit, how, func() error {
		if failed := askBoth(t, l, time.Second, soon); failed > 0 {
			return fmt.Errorf("%d requests failed", failed)
		}
		return nil
	})
	t.Logf("%s: all requests are answered again after %v", how, after.Round(time.Millisecond))
	if failed := askBoth(t, l, length, formLimit); failed > 0 {
		t.Errorf("%s: %d requests failed", how, failed)
	}
}

// soon is the timeout of a request while many are lost.
const soon = 2 * time.Second

// askBoth sends requests in both families for some time. It returns how many were not answered
// within the timeout.
func askBoth(t *testing.T, l *lab.Lab, length, patience time.Duration) int {
	t.Helper()
	const rate = 100 // per second, in each family
	var runs []*load.Run
	for target, sources := range map[netip.Addr][]netip.Addr{
		serviceAddr: l.Clients[0].SourceList(1000), sixthAddr: {l.Clients[0].Port.IPv6},
	} {
		runs = append(runs, generate(t, l, load.Plan{
			Kind: load.HTTP, Target: netip.AddrPortFrom(target, webPort), Sources: sources,
			Rate: rate, Count: max(int(length.Seconds()*rate), rate), Timeout: patience,
		}))
	}
	failed := 0
	for _, run := range runs {
		records, err := run.Wait()
		require.NoError(t, err)
		t.Log(records.Summary())
		failed += len(records.Failed())
	}
	return failed
}
