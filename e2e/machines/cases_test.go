//go:build machines

package machines

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"earshot/coordinator/api"
	"earshot/coordinator/event"
)

// onBothKinds runs a test for each kind of cluster, in parallel labs. The kind from files gets the other release
// of Debian. The test forms the cluster.
func onBothKinds(t *testing.T, o Options, test func(*Lab, Kind)) {
	suites := map[Kind]Suite{Joined: o.Suite, FromFiles: Debian12}
	if o.Suite == Debian12 {
		suites[FromFiles] = Debian13
	}
	for _, kind := range Kinds() {
		t.Run(string(kind), func(t *testing.T) {
			t.Parallel()
			o := o
			o.Suite = suites[kind]
			test(Start(t, o), kind)
		})
	}
}

// onAllClusters is onBothKinds in busy labs, with three nodes and with two.
func onAllClusters(t *testing.T, test func(*Lab, Kind)) {
	t.Parallel()
	for nodes, joined := range map[int]Suite{3: Debian12, 2: Debian13} {
		t.Run(fmt.Sprint(nodes, " nodes"), func(t *testing.T) {
			t.Parallel()
			onBothKinds(t, Options{Nodes: nodes, Suite: joined}, test)
		})
	}
}

// restore undoes all faults, and ends the probations that they have earned.
func (l *Lab) restore() {
	l.t.Helper()
	require.NoError(l.t, l.Wire.Heal())
	l.Each(func(m *Machine) {
		if m.On() {
			require.NoError(l.t, m.Port.Replug())
		} else {
			m.Boot()
		}
	})
	l.Eventually("the cluster is whole", func() error {
		for _, m := range l.Nodes {
			s, err := m.Status()
			if err != nil {
				return err
			}
			if err := even(s, l.Nodes); err != nil {
				for _, n := range l.Nodes {
					_, _ = m.API().Wish(l.t.Context(), api.WishRequest{Node: n.Name}) // without a leader, the next try does it
				}
				return err
			}
		}
		return nil
	})
	l.Logf("the cluster is whole")
}

func (m *Machine) agentPID() string {
	m.t().Helper()
	return strings.TrimSpace(m.Await("systemctl show --property=MainPID --value earshot"))
}

// awaitOtherAgent waits until a new agent answers.
func (m *Machine) awaitOtherAgent(before string) {
	m.t().Helper()
	m.lab.Eventually(m.Name+" has a new agent", func() error {
		if pid := m.agentPID(); pid == before || pid == "0" {
			return fmt.Errorf("its process is %s", pid)
		}
		_, err := m.Status()
		return err
	})
}

func brokenOn(seen Seen, m *Machine) (count int) {
	for _, r := range seen.Broken {
		if r.Node == m.Name {
			count++
		}
	}
	return count
}

// planned runs maintenance, and demands that the cluster takes none of it for a failure.
func (l *Lab) planned(t *testing.T, maintenance func()) {
	t.Helper()
	began := time.Now()
	stop, seen := make(chan struct{}), make(chan map[string]string, 1)
	before := l.AwaitShares()
	go func() { seen <- l.watchForFailures(before, stop) }()
	func() {
		defer close(stop)
		maintenance()
	}()
	for what, when := range <-seen {
		t.Errorf("%s the status has %s", when, what)
	}
	for _, m := range l.Nodes {
		require.NoError(l.t, m.API().History(t.Context(), api.HistoryRequest{Since: began}, nil, func(e event.Event) error {
			if e.Type == event.Fail {
				t.Errorf("%s %s has the event that %s failed", clock(e.Time), m.Name, e.Node)
			}
			return nil
		}))
	}
}

// watchForFailures returns the signs of a failure in any node's status, each with the time when it was first seen.
func (l *Lab) watchForFailures(before api.Status, stop <-chan struct{}) map[string]string {
	losses := map[string]int{}
	for _, n := range before.Nodes {
		losses[n.Name] = n.Losses
	}
	first := map[string]string{}
	note := func(seen bool, what string) {
		if seen && first[what] == "" {
			first[what] = clock(time.Now())
		}
	}
	// Each status has all agents list conntrack. A failure and a probation outlast this pause, and the events have the rest.
	const pause = 2 * time.Second
	for last := false; ; {
		for _, m := range l.Nodes {
			s, _ := m.Status() // empty while the node is away
			for _, n := range s.Nodes {
				note(n.State == api.StateFailed, n.Name+" failed")
				note(n.Losses > losses[n.Name], "one more failure of "+n.Name)
				note(n.HeldUntil != "", n.Name+" on probation")
			}
			for _, service := range s.Services {
				for _, n := range service.Nodes {
					note(n.HeldUntil != "", n.Name+" on probation")
				}
			}
		}
		if last {
			return first
		}
		select {
		case <-stop:
			last = true
		case <-time.After(pause):
		}
	}
}
