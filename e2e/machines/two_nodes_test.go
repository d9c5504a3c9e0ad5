//go:build machines

package machines

import (
	"errors"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/internal/devtools/testenv"
)

// The promises of docs/quorum.md. Restarts, upgrades and reboots are with those of three nodes.

// nodePair is a cluster of two nodes.
type nodePair struct {
	*Lab
	fences bool
}

// onPairs runs a test on both kinds of cluster. The kind from files gets the other release of Debian.
func onPairs(t *testing.T, joined Suite, quorumLoss string, test func(nodePair)) {
	t.Parallel()
	onBothKinds(t, Options{Nodes: 2, Suite: joined}, func(l *Lab, kind Kind) {
		if quorumLoss == "" {
			l.Form(kind)
		} else {
			l.Form(kind, "quorum_loss="+quorumLoss)
		}
		test(nodePair{l, quorumLoss == "fence"})
	})
}

// step runs a subtest that begins with a whole cluster.
func (p nodePair) step(name string, f func(t *testing.T, voter, other *Machine)) {
	p.Step(name, func(t *testing.T) {
		p.restore()
		p.Nodes[0].AwaitStatus("one vote", func(s api.Status) error {
			if len(s.Nodes) != 2 || s.Nodes[0].Voter == s.Nodes[1].Voter || s.Cluster.Survivor != "" {
				return fmt.Errorf("%+v", s)
			}
			return nil
		})
		if !p.fences {
			p.Each(p.awaitArmed)
		}
		voter, others := p.Leader()
		f(t, voter, others[0])
	})
}

var reachability = regexp.MustCompile(`is (un)?reachable on the clients' network`)

// awaitArmed waits until a node would take over. Only its log says so.
func (p nodePair) awaitArmed(m *Machine) {
	p.Eventually(m.Name+" hears its peer", func() error {
		said := reachability.FindAllStringSubmatch(m.Journal("--unit=earshot", "--output=cat"), -1)
		if len(said) == 0 || said[len(said)-1][1] != "" {
			return fmt.Errorf("its log has %q", said)
		}
		return nil
	})
}

// bootsAlone demands that a machine serves all clients while its peer is off.
func (p nodePair) bootsAlone(m *Machine) {
	m.PowerOn() // without a quorum, the end of the boot is another test's matter
	m.AwaitStatus("the agent runs", func(api.Status) error { return nil })
	p.Logf("%s: the agent runs", m.Name)
	p.AwaitServed(m)
}

// failsOver demands that after a fault no new connection fails. Its second or third SYN finds the survivor.
func (p nodePair) failsOver(t *testing.T, fault func(), survivor *Machine) {
	t.Helper()
	clients := p.Load(Traffic{Open: true})
	fault()
	since := time.Now()
	p.AwaitServed(survivor)
	seen := clients.Stop()
	if len(seen.Failed.Since(since)) > 0 || brokenOn(seen, survivor) > 0 {
		t.Errorf("the failover to %s: %v", survivor.Name, seen)
	}
}

// staysSilent demands that a node without a quorum serves nobody, for ten times as long as a takeover needs.
func (p nodePair) staysSilent(t *testing.T, m *Machine, client int) {
	t.Helper()
	m.AwaitStatus("no quorum", func(s api.Status) error {
		if s.Cluster.Quorum {
			return fmt.Errorf("%+v", s.Cluster)
		}
		return nil
	})
	p.Lasts(5 * time.Second)
	if seen := p.Probe(client); seen.Nodes[m.Name] > 0 {
		t.Errorf("%s serves without the voter: %v", m.Name, seen)
	}
}

// split divides the segment. Client 0 and the gateway are on the voter's side, and client 1 on the other.
func (p nodePair) split(voter, other *Machine) {
	near, far := p.Wire.Clients[0].Port, p.Wire.Clients[1].Port
	p.Logf("partition")
	require.NoError(p.t, errors.Join(
		p.Wire.Sever(voter.Port, far), p.Wire.Sever(other.Port, near), p.Wire.Sever(near, far), p.Wire.Sever(voter.Port, other.Port),
	))
}

func TestOneOfTwoNodesBootsAloneAfterAPowerCut(t *testing.T) {
	testenv.Smoke(t)
	onPairs(t, Debian12, "", func(p nodePair) {
		p.step("the non-voter", func(_ *testing.T, _, other *Machine) {
			p.Each((*Machine).CutPower)
			p.bootsAlone(other)
		})
		p.step("the voter", func(_ *testing.T, voter, _ *Machine) {
			p.Each((*Machine).CutPower)
			p.bootsAlone(voter)
		})
		p.step("both", func(*testing.T, *Machine, *Machine) {
			p.Each((*Machine).CutPower)
			p.Each((*Machine).Boot)
			p.AwaitServed()
		})
	})
}

func TestOneOfTwoNodesBootsAloneAfterAShutdown(t *testing.T) {
	onPairs(t, Debian13, "", func(p nodePair) {
		p.step("of both at once, the voter", func(_ *testing.T, voter, _ *Machine) {
			p.Each((*Machine).PowerOff)
			p.bootsAlone(voter)
		})
		p.step("of both at once, the non-voter", func(_ *testing.T, _, other *Machine) {
			p.Each((*Machine).PowerOff)
			p.bootsAlone(other)
		})
		p.step("in turn, the first", func(_ *testing.T, voter, other *Machine) {
			voter.PowerOff()
			other.PowerOff()
			p.bootsAlone(voter)
		})
		p.step("in turn, the last", func(_ *testing.T, voter, other *Machine) {
			voter.PowerOff()
			other.PowerOff()
			p.bootsAlone(other)
		})
		p.Step("whole again", func(*testing.T) { p.restore() })
	})
}

func TestOneOfTwoNodesCrashes(t *testing.T) {
	onPairs(t, Debian13, "", func(p nodePair) {
		p.step("the voter", func(t *testing.T, voter, survivor *Machine) {
			survivor.Append(Config, "hooks:\n  on_survive: touch /run/survives\n")
			survivor.Run("systemctl reload earshot")
			p.failsOver(t, voter.CutPower, survivor)
			survivor.AwaitStatus("it says that it survives", func(s api.Status) error {
				if s.Cluster.Survivor != survivor.Name {
					return fmt.Errorf("%+v", s.Cluster)
				}
				return nil
			})
			survivor.Await("earshot events --since 1h --json | grep '\"survive\"' && test -e /run/survives")
			if out, err := survivor.Try("earshot out"); err == nil || !strings.Contains(out, voter.Name+" is unreachable: nothing can be changed") {
				t.Errorf("a change without the voter: %v\n%s", err, out)
			}

			clients := p.Load(Traffic{Open: true, Downloads: true})
			voter.Boot()
			p.AwaitShares()
			if seen := clients.Stop(); len(seen.Failed)+len(seen.Cut)+len(seen.Broken) > 0 {
				t.Errorf("the voter returns: %v", seen)
			}
		})
		p.step("the voter, and the survivor's agent restarts", func(t *testing.T, voter, survivor *Machine) {
			voter.CutPower()
			p.AwaitServed(survivor)
			for _, restart := range []func(){
				func() { survivor.Run("systemctl restart --no-block earshot") },
				func() { survivor.Run("systemctl kill --signal=KILL earshot") },
				func() { survivor.Run("systemctl stop earshot && systemctl start --no-block earshot") },
			} {
				before := survivor.agentPID()
				restart()
				survivor.awaitOtherAgent(before)
				p.Lasts(time.Second) // three leases: the kernel no longer serves for the old agent
				p.AwaitServed(survivor)
			}
			survivor.Install(Deb())
			p.Lasts(time.Second)
			p.AwaitServed(survivor)
		})
		p.step("the non-voter, and the voter's agent restarts", func(t *testing.T, voter, other *Machine) {
			p.failsOver(t, other.CutPower, voter)
			clients := p.Load(Traffic{Open: true})
			voter.Run("systemctl restart earshot")
			other.Boot()
			p.restore()
			if seen := clients.Stop(); len(seen.Failed)+len(seen.Broken) > 0 {
				t.Error(seen)
			}
		})
		p.step("an agent", func(t *testing.T, voter, other *Machine) { p.agentsCrash(t, voter, other) })
		p.step("the voter, for good", func(_ *testing.T, voter, survivor *Machine) {
			voter.CutPower()
			p.AwaitServed(survivor)
			survivor.Run("systemctl stop earshot && earshot recover --yes && systemctl start earshot")
			p.AwaitShares(survivor)
			survivor.Run("earshot forget " + voter.Name)
			p.AwaitServed(survivor)
		})
	})
}

// agentsCrash kills each agent in turn. Only the connections that were open or opening may suffer.
func (p nodePair) agentsCrash(t *testing.T, machines ...*Machine) {
	t.Helper()
	for _, m := range machines {
		clients := p.Load(Traffic{})
		before := m.agentPID()
		m.Run("systemctl kill --signal=KILL earshot")
		m.awaitOtherAgent(before)
		p.restore()
		const few = 2
		if seen := clients.Stop(); len(seen.Failed) > few {
			t.Errorf("the agent of %s crashes: %v", m.Name, seen)
		}
	}
}

func TestTheNetworkOfTwoNodesFails(t *testing.T) {
	onPairs(t, Debian12, "", func(p nodePair) {
		p.step("the voter loses its link", func(t *testing.T, voter, other *Machine) { p.failsOver(t, voter.Unplug, other) })
		p.step("the non-voter loses its link", func(t *testing.T, voter, other *Machine) { p.failsOver(t, other.Unplug, voter) })
		p.step("the voter reaches only its peer", func(_ *testing.T, voter, other *Machine) { p.losesClients(voter, other) })
		p.step("the non-voter reaches only its peer", func(_ *testing.T, voter, other *Machine) { p.losesClients(other, voter) })
		p.step("a partition", func(t *testing.T, voter, other *Machine) {
			p.split(voter, other)
			p.AwaitServed(voter)
			p.Eventually("the far side is served", func() error { return p.Probe(1).ServedBy(other) })
			clients := p.Load(Traffic{Open: true})
			p.restore()
			// The other node resets those that send before the first beacon: a fifth at most, or two if it is late.
			if seen := clients.Stop(); len(seen.Broken) > 2*addresses/5 {
				t.Errorf("the partition heals, and the voter's connections break: %v", seen)
			}
			p.Eventually("both serve the far side", func() error { return p.Probe(1).ServedBy(voter, other) })
		})
		p.step("the switch isolates the nodes for a while", func(_ *testing.T, voter, other *Machine) {
			require.NoError(p.t, p.Wire.Sever(voter.Port, other.Port))
			other.Await("earshot status --json | grep '\"survivor\"'")
			p.restore()
			p.AwaitServed()
		})
	})
}

// losesClients demands that a node gives up its buckets while the switch does not deliver the cluster MAC to it.
func (p nodePair) losesClients(m, peer *Machine) {
	clients := p.Load(Traffic{}) // their frames show which node is cut off
	require.NoError(p.t, m.Port.SetPort("multicast_flood", "0"))
	p.AwaitServed(peer)
	require.NoError(p.t, m.Port.SetPort("multicast_flood", "1"))
	clients.Stop()
}

func TestTwoNodesThatFence(t *testing.T) {
	onPairs(t, Debian12, "fence", func(p nodePair) {
		p.step("restarts and a reboot", func(t *testing.T, voter, other *Machine) {
			clients := p.Load(Traffic{Downloads: true})
			for _, m := range []*Machine{voter, other} {
				m.Run("systemctl restart earshot")
				p.AwaitShares()
			}
			voter, _ = p.Leader()
			voter.Reboot()
			p.AwaitShares()
			if seen := clients.Stop(); !seen.Unnoticed() {
				t.Error(seen)
			}
		})
		p.step("an agent crashes", func(t *testing.T, voter, _ *Machine) { p.agentsCrash(t, voter) })
		p.step("the non-voter loses its link", func(t *testing.T, voter, other *Machine) { p.failsOver(t, other.Unplug, voter) })
		p.step("the voter reaches only its peer", func(_ *testing.T, voter, other *Machine) { p.losesClients(voter, other) })
		p.step("the voter crashes", func(t *testing.T, voter, other *Machine) {
			voter.CutPower()
			p.staysSilent(t, other, 0)
		})
		p.step("a power cut", func(t *testing.T, voter, other *Machine) {
			p.Each((*Machine).CutPower)
			other.PowerOn()
			p.staysSilent(t, other, 0)
			other.CutPower()
			p.bootsAlone(voter)
		})
		p.step("a partition", func(t *testing.T, voter, other *Machine) {
			p.split(voter, other)
			p.AwaitServed(voter)
			p.staysSilent(t, other, 1)
		})
		p.step("the switch isolates the nodes", func(t *testing.T, voter, other *Machine) {
			require.NoError(p.t, p.Wire.Sever(voter.Port, other.Port))
			p.staysSilent(t, other, 0)
			p.AwaitServed(voter)
		})
		p.step("the non-voter crashes, for good", func(t *testing.T, voter, other *Machine) {
			p.failsOver(t, other.CutPower, voter)
			voter.Run("earshot forget " + other.Name)
			voter.Await("earshot status | grep '^healthy: 1 node'")
			p.AwaitServed(voter)
		})
	})
}
