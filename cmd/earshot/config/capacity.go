package config

import (
	"context"
	"time"

	"earshot/coordinator/api"
	"earshot/raftstore"
	"earshot/raftstore/cluster"
)

// askLimit is how long the agent may take to list its services.
const askLimit = 5 * time.Second

// refuseTooMany refuses more services than a cluster can have, unless the node's cluster has as many already. It
// reports whether it has refused.
func (l *loader) refuseTooMany(c Config) bool {
	if len(l.services) <= cluster.MaxServices {
		return false
	}
	stored := 0
	if !l.elsewhere {
		stored = storedServices(c)
	}
	err := cluster.CheckCapacity(stored, len(l.services))
	if err != nil {
		l.advise(cluster.CapacityHint, "services", "%v", err)
	}
	return err != nil
}

// storedServices counts the cluster's services. It asks the running agent, or else reads the data directory. A file
// that has only services names neither.
func storedServices(c Config) int {
	ctx, cancel := context.WithTimeout(context.Background(), askLimit)
	defer cancel()
	if c.Socket == "" {
		c.Socket = AgentSocket()
	}
	have, err := api.NewClient(c.Socket).KnownServices(ctx)
	if err == nil || c.DataDir == "" {
		return len(have.Services)
	}
	r, err := raftstore.OpenRecovery(c.DataDir, c.Node)
	if err != nil {
		return 0
	}
	defer r.Close()
	return len(r.State.Services)
}
