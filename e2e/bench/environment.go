package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"os/exec"
	"strings"
	"time"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
	"earshot/hashmode"
	"earshot/internal/devtools/release"
)

const (
	nodes     = 3
	buckets   = 1024
	lease     = 300 * time.Millisecond // Earshot's default
	formLimit = 20 * time.Second
	service   = "web"
	// logLevel is Earshot's default. The debug level costs CPU time, and not the same in each release.
	logLevel = "info"
	// clusterMAC is in the config, so that clients need no ARP.
	clusterMAC = "01:00:5e:28:38:14"
)

// shared is the address of the service.
var shared = netip.AddrFrom4([4]byte{192, 168, 56, 20})

// environment is what each part of the benchmark gets.
type environment struct {
	bin string
	dir string    // on a real disk; removed at the end
	log io.Writer // progress, for people
	// runs of each failure in the failover and pair parts
	runs int
	rows rowFilter

	release bool // see options
}

// The names of the versions in tables.
const (
	thisProgram = "this program"
	released    = "release " + release.Latest
)

// latestRelease is the same with the program of the latest release. It is nil if that one cannot be
// built.
func (r *environment) latestRelease() *environment {
	bin, err := release.Build(release.Latest) // needLatestRelease has built it
	if err != nil {
		return nil
	}
	old := *r
	old.bin = bin
	return &old
}

var errNoRelease = errors.New(released + " cannot be built: the comparison needs a clone with Git's history")

// needLatestRelease builds the program of the latest release, if it can.
func needLatestRelease(log io.Writer) {
	if _, err := release.Build(release.Latest); err != nil {
		fmt.Fprintf(log, "bench: WARNING: no comparison with %s: %v\n", released, err)
	}
}

type cluster struct{ *lab.Lab }

// cluster builds a lab of three nodes whose agents do not run yet. Close it with closeWith.
func (r *environment) cluster(mode hashmode.Mode, clients int, ports ...string) (*cluster, error) {
	return r.clusterOf(nodes, lease, mode, clients, ports...)
}

// clusterOf does the same with another number of nodes and another lease.
func (r *environment) clusterOf(count int, lease time.Duration, mode hashmode.Mode, clients int, ports ...string) (*cluster, error) {
	return r.clusterIn(lab.Options{
		Nodes: count, Clients: clients, Dir: r.dir, Lease: lease,
		Services: map[string]lab.Service{service: {
			Address: shared.String() + "/24", Interface: "eth1", Hash: string(mode),
			Ports: ports, Buckets: buckets, MAC: clusterMAC,
		}},
	})
}

// macModeCluster builds a lab whose service has a mac_mode.
func (r *environment) macModeCluster(macMode string, mode hashmode.Mode, clients int) (*cluster, error) {
	return r.clusterIn(lab.Options{
		Nodes: nodes, Clients: clients, Dir: r.dir, Lease: lease,
		Services: map[string]lab.Service{service: {
			Address: shared.String() + "/24", Interface: "eth1", Hash: string(mode), Buckets: buckets, MACMode: macMode,
		}},
	})
}

// clusterIn does the same with any lab.
func (r *environment) clusterIn(o lab.Options) (*cluster, error) {
	o.Bin, o.Mature = r.bin, "0s" // a node that came back gets buckets at once
	o.LogLevel = logLevel
	l, err := lab.New(o)
	return &cluster{l}, err
}

// closeWith closes the cluster. If there is an error, it adds the ends of the agents' logs.
func (c *cluster) closeWith(err *error) {
	if *err != nil {
		*err = fmt.Errorf("%w%s", *err, c.LogTails(3))
	}
	*err = errors.Join(*err, c.Close())
}

// form starts all agents and waits until each owns its share. It returns the leader's name.
func (c *cluster) form(ctx context.Context) (string, error) {
	if err := c.StartAll(); err != nil {
		return "", err
	}
	var leader string
	err := lab.Poll(ctx, formLimit, func() error {
		s, err := c.Nodes[0].API.Status(ctx)
		if err != nil {
			return err
		}
		leader = s.Cluster.Leader
		return errors.Join(lab.Even(s, c.Names()...), noDrains(s))
	})
	if err != nil {
		err = fmt.Errorf("wait for the cluster: %w", err)
	}
	return leader, err
}

func noDrains(s api.Status) error {
	for _, v := range s.Services {
		for _, n := range v.Nodes {
			if n.Drain != "" {
				return fmt.Errorf("%s drains %s", n.Name, n.Drain)
			}
		}
	}
	return nil
}

// version returns the first line of `earshot version`.
func (r *environment) version(ctx context.Context) string {
	out, err := exec.CommandContext(ctx, r.bin, "version").Output()
	if err != nil {
		return "earshot (" + err.Error() + ")"
	}
	line, _, _ := strings.Cut(strings.TrimSpace(string(out)), "\n")
	return line
}
