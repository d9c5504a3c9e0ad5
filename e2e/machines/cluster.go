package machines

import (
	"cmp"
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
)

// Config is the agent's config file.
const Config = "/etc/earshot/earshot.yaml"

// Kind is a way to set up a cluster. Each gives the service "web" on port 80 of the VIP.
type Kind string

const (
	// Joined is the README's way, by init and join. The service is only in the cluster's log.
	Joined Kind = "joined"
	// FromFiles is the way of "Set it up by hand". The service is in each node's file.
	FromFiles Kind = "files"
)

// Kinds lists both.
func Kinds() []Kind { return []Kind{Joined, FromFiles} }

var joinLine = regexp.MustCompile(`earshot join \S+ \S+`)

// JoinCommand returns the last `earshot join` that init, join or invite has printed, or "".
func JoinCommand(printed string) string {
	all := append([]string{""}, joinLine.FindAllString(printed, -1)...)
	return all[len(all)-1]
}

// Form makes a cluster of all machines, and waits for even shares. A setting of the service is written as
// "quorum_loss=fence". It returns what the commands have printed.
func (l *Lab) Form(kind Kind, settings ...string) (printed string) {
	l.t.Helper()
	if kind == Joined {
		printed = l.initAndJoin(settings)
	} else {
		l.writeFiles(settings)
	}
	l.AwaitShares()
	return printed
}

func (l *Lab) initAndJoin(settings []string) string {
	l.t.Helper()
	printed := l.Nodes[0].Run("earshot init " + VIP + " 80")
	if len(settings) > 0 {
		l.Nodes[0].Run("earshot service set web --yes " + strings.Join(settings, " "))
	}
	for _, m := range l.Nodes[1:] {
		if JoinCommand(printed) == "" {
			l.t.Fatalf("no line for %s in:\n%s", m.Name, printed)
		}
		printed += m.Run(JoinCommand(printed))
	}
	return printed
}

func (l *Lab) writeFiles(settings []string) {
	l.t.Helper()
	var peers []string
	for _, m := range l.Nodes {
		peers = append(peers, m.Addr)
	}
	var config strings.Builder
	config.WriteString(fmt.Sprintf("listen: %s:7440\npeers: [%s]\nservices:\n  web:\n    address: %s/24\n    interface: %[1]s\n    ports: [tcp/80]\n",
		Device, strings.Join(peers, ", "), VIP))
	for _, setting := range settings {
		config.WriteString("    " + strings.Replace(setting, "=", ": ", 1) + "\n")
	}
	l.Nodes[0].Run("earshot keygen")
	key := l.Nodes[0].Read("/etc/earshot/key")
	l.Each(func(m *Machine) {
		m.write("/etc/earshot/key", key, 0o600)
		m.Write(Config, config.String())
		m.Write("/etc/systemd/system/earshot.service.d/override.conf", "[Unit]\nAfter=nginx.service\n")
		m.Run("systemctl enable --now --no-block earshot")
	})
}

// API returns a client of the machine's agent, for this boot.
func (m *Machine) API() *api.Client {
	if b := m.running(); b != nil {
		return api.NewClient(b.proc("root" + cmp.Or(m.socket, "/run/earshot.sock")))
	}
	return api.NewClient(m.dir + "/off")
}

// Status is `earshot status --json`, without the cost of a process.
func (m *Machine) Status() (api.Status, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	return m.API().Status(ctx)
}

// AwaitStatus waits until cond returns nil for the machine's status, and returns that status.
func (m *Machine) AwaitStatus(what string, cond func(api.Status) error) (s api.Status) {
	m.t().Helper()
	m.lab.Eventually(m.Name+": "+what, func() (err error) {
		if s, err = m.Status(); err != nil {
			return err
		}
		return cond(s)
	})
	return s
}

// AwaitShares waits until these machines, by default all, have a quorum and even shares of each service.
func (l *Lab) AwaitShares(machines ...*Machine) api.Status {
	l.t.Helper()
	if len(machines) == 0 {
		machines = l.Nodes
	}
	s := machines[0].AwaitStatus("even shares", func(s api.Status) error { return even(s, machines) })
	l.Logf("%d nodes have even shares, %s leads", len(machines), s.Cluster.Leader)
	return s
}

func even(s api.Status, machines []*Machine) error {
	var names []string
	for _, m := range machines {
		names = append(names, m.Name)
	}
	if err := lab.Even(s, names...); err != nil {
		return fmt.Errorf("%w; warnings %q", err, s.Warnings)
	}
	return nil
}

// Leader waits for even shares, and returns the leader and the other machines.
func (l *Lab) Leader() (leader *Machine, others []*Machine) {
	l.t.Helper()
	name := l.AwaitShares().Cluster.Leader
	for _, m := range l.Nodes {
		if m.Name == name {
			leader = m
		} else {
			others = append(others, m)
		}
	}
	return leader, others
}
