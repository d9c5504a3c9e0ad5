//go:build machines

package machines

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"earshot/e2e/load"
)

func TestDockerClientsThatOnlyReadAreTold(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2, Docker: true})
	l.Each(func(m *Machine) {
		m.Run("docker run -d --init --restart always -p 1883:9 server nc -ll -p 9 -e sh -c 'echo " + m.Name + "; cat >/dev/null'")
		m.Run("docker run -d --restart always -p 80:80 server")
		m.Await("curl -fsS " + m.Addr)
	})
	l.Form(Joined, "ports=tcp/80,tcp/1883", "hash=sourceip-sourceport")
	told := func(t *testing.T, giveUp func(*Machine)) *Machine {
		idle, err := load.OpenIdle(t.Context(), l.Wire.Clients[0].Namespace, netip.MustParseAddrPort(VIP+":1883"), 30)
		if err != nil {
			t.Fatal(err)
		}
		defer idle.Close()
		m, other := l.Nodes[1], l.Nodes[0]
		if count, _ := idle.Of(m.Name); count == 0 {
			m, other = other, m
		}
		began := time.Now()
		giveUp(m)
		l.Eventually("the clients of "+m.Name+" are told", func() error {
			count, resets := idle.Of(m.Name)
			if count == 0 || len(resets) < count {
				return fmt.Errorf("%d of %d are", len(resets), count)
			}
			t.Logf("%d clients were told within %v", count, slices.MaxFunc(resets, time.Time.Compare).Sub(began))
			return nil
		})
		if _, resets := idle.Of(other.Name); len(resets) > 0 {
			t.Errorf("%d connections of %s were reset", len(resets), other.Name)
		}
		return m
	}
	takeOut := func(m *Machine) { m.Run("earshot out --wait") }
	l.Step("reboot", func(t *testing.T) {
		told(t, (*Machine).Reboot)
		l.AwaitShares()
	})
	l.Step("drain", func(t *testing.T) {
		l.Nodes[0].Run("earshot service set web --yes drain=2s")
		told(t, takeOut).Run("earshot in")
		l.AwaitShares()
	})
	l.Step("active one", func(t *testing.T) {
		l.Nodes[0].Run("earshot service remove web --yes && earshot service add " + VIP + " 1883 active=one check=none --yes")
		l.Eventually("a node is active", func() error {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			client := l.Wire.Clients[0]
			c, err := client.Dial(ctx, "tcp", VIP+":1883")
			if err != nil {
				return err
			}
			return c.Close()
		})
		told(t, takeOut)
	})
}
