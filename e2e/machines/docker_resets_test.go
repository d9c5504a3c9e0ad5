//go:build machines

package machines

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/e2e/load"
)

// startBroker runs a container that greets its clients on port 1883, and then sends nothing.
func (m *Machine) startBroker() {
	m.Run("docker run -d --name broker --init --restart always -p 1883:9 server nc -ll -p 9 -e sh -c 'echo " + m.Name + "; cat >/dev/null'")
}

const inBroker = "nsenter --net --target $(docker inspect --format '{{.State.Pid}}' broker) "

func (l *Lab) awaitBroker(t *testing.T) {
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
}

// told has a node give up idle clients of its broker, and returns it. All of them must be reset, and no others.
func (l *Lab) told(t *testing.T, giveUp func(*Machine)) *Machine {
	idle, err := load.OpenIdle(t.Context(), l.Wire.Clients[0].Namespace, netip.MustParseAddrPort(VIP+":1883"), 30)
	require.NoError(t, err)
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

func TestDockerClientsThatOnlyReadAreTold(t *testing.T) {
	t.Parallel()
	l := Start(t, Options{Nodes: 2, Docker: true})
	l.Each(func(m *Machine) {
		m.startBroker()
		m.Run("docker run -d --restart always -p 80:80 server")
		m.Await("curl -fsS " + m.Addr)
	})
	l.Form(Joined, "ports=tcp/80,tcp/1883", "hash=sourceip-sourceport")
	takeOut := func(m *Machine) { m.Run("earshot out --wait") }
	l.Step("reboot", func(t *testing.T) {
		l.told(t, (*Machine).Reboot)
		l.AwaitShares()
	})
	l.Step("drain", func(t *testing.T) {
		l.Nodes[0].Run("earshot service set web --yes drain=2s")
		l.told(t, takeOut).Run("earshot in")
		l.AwaitShares()
	})
	cut := func(m *Machine) { m.Run("earshot out --now") }
	l.Step("a container whose link is down", func(t *testing.T) {
		m := l.told(t, func(m *Machine) {
			m.Run(inBroker + "ip link set eth0 down")
			cut(m)
		})
		m.Run("docker restart broker && earshot in")
		l.AwaitShares()
	})
	l.Step("a container that is disconnected", func(t *testing.T) {
		// Docker deletes the conntrack entries, so only a successor that has heard the SYNs knows the clients.
		l.Each(func(m *Machine) {
			m.Await("test $(nft list set netdev earshot web_next | grep -o , | wc -l) -eq 511")
		})
		m := l.told(t, func(m *Machine) {
			m.Run("docker network disconnect bridge broker")
			cut(m)
		})
		m.Run("docker network connect bridge broker && docker restart broker && earshot in")
		l.AwaitShares()
	})
	l.Each(func(m *Machine) { m.Run(inBroker + "iptables -A INPUT -m conntrack --ctstate INVALID -j DROP") })
	l.Step("a container with a firewall", func(t *testing.T) {
		l.told(t, cut).Run("earshot in")
		l.AwaitShares()
	})
	l.Step("active one", func(t *testing.T) {
		l.Nodes[0].Run("earshot service remove web --yes && earshot service add " + VIP + " 1883 active=one check=none --yes")
		l.awaitBroker(t)
		l.told(t, takeOut)
	})
}
