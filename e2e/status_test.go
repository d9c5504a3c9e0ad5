package e2e

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"earshot/coordinator/api"
	"earshot/e2e/lab"
	"earshot/hashmode"
)

// status is the output of `earshot status --json`. Its fields stand here again on purpose, so that
// a renamed field fails the test.
type status struct {
	Cluster struct {
		Leader   string `json:"leader"`
		Epoch    uint64 `json:"epoch"`
		Quorum   bool   `json:"quorum"`
		Survivor string `json:"survivor"`
	} `json:"cluster"`
	Nodes    []nodeStatus    `json:"nodes"`
	Services []serviceStatus `json:"services"`
	Warnings []string        `json:"warnings"`
}

type nodeStatus struct {
	Name       string   `json:"name"`
	Listen     string   `json:"listen"`
	State      string   `json:"state"`
	Alive      bool     `json:"alive"`
	Weight     int      `json:"weight"`
	LeaseMS    int64    `json:"lease_ms"`
	Voter      bool     `json:"voter"`
	Problems   []string `json:"problems"`
	Losses     int      `json:"losses"`
	HeldUntil  string   `json:"held_until"`
	HeldMS     int64    `json:"held_ms"`
	Restarting bool     `json:"restarting"`
}

type serviceStatus struct {
	Name    string  `json:"name"`
	Address string  `json:"address"`
	MAC     string  `json:"mac"`
	MACMode string  `json:"mac_mode"`
	Entry   string  `json:"entry"`
	Hash    string  `json:"hash"`
	Prefix  int     `json:"prefix"`
	Buckets int     `json:"buckets"`
	Seed    uint32  `json:"seed"`
	Refuses bool    `json:"refuses"`
	Nodes   []share `json:"nodes"`
}

type share struct {
	Name      string `json:"name"`
	Own       string `json:"own"`
	Inherit   string `json:"inherit"`
	Waiting   string `json:"waiting"`
	Drain     string `json:"drain"`
	Unfit     string `json:"unfit"`
	Flows     int    `json:"flows"`
	Why       string `json:"why"`
	HeldUntil string `json:"held_until"`
}

// statusOf asks the agent's socket. Tests poll it, and a process for each poll would take the CPU time
// that the agents need. So would a count of flows, which is left out. ask runs the command.
func statusOf(n *lab.Node) (s status, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	answer, err := n.API.StatusWithoutFlows(ctx)
	if err != nil {
		return s, fmt.Errorf("status of %s: %w", n.Name, err)
	}
	text, err := json.Marshal(answer.WithoutNulls())
	if err == nil {
		err = json.Unmarshal(text, &s)
	}
	return s, err
}

// printedStatus runs `earshot status --json`.
func printedStatus(n *lab.Node) (status, error) {
	var s status
	r, err := n.Run("status", "--json")
	if err != nil {
		return s, err
	}
	if r.Code != 0 {
		return s, fmt.Errorf("status of %s: exit status %d: %s", n.Name, r.Code, r.Stderr)
	}
	if err := json.Unmarshal([]byte(r.Stdout), &s); err != nil {
		return s, fmt.Errorf("status of %s: %w in %s", n.Name, err, r.Stdout)
	}
	return s, nil
}

// node returns the node of that name, or a zero value.
func (s status) node(name string) nodeStatus {
	i := slices.IndexFunc(s.Nodes, func(n nodeStatus) bool { return n.Name == name })
	if i < 0 {
		return nodeStatus{}
	}
	return s.Nodes[i]
}

// service returns the service of that name, or a zero value.
func (s status) service(name string) serviceStatus {
	i := slices.IndexFunc(s.Services, func(v serviceStatus) bool { return v.Name == name })
	if i < 0 {
		return serviceStatus{}
	}
	return s.Services[i]
}

// owners is lab.Owners.
func (v serviceStatus) owners() ([]string, error) {
	service := api.ServiceStatus{Name: v.Name, Buckets: v.Buckets}
	for _, n := range v.Nodes {
		service.Nodes = append(service.Nodes, api.ShareStatus{Name: n.Name, Own: n.Own, Waiting: n.Waiting})
	}
	return lab.Owners(service)
}

func (v serviceStatus) owned(name string) int {
	for _, n := range v.Nodes {
		if n.Name == name {
			set, err := hashmode.ParseSet(n.Own, v.Buckets)
			if err == nil {
				return set.Len()
			}
		}
	}
	return 0
}

// spec is the service's hash. So a test can calculate buckets without the agents.
func (v serviceStatus) spec() hashmode.Spec {
	return hashmode.Spec{Mode: hashmode.Mode(v.Hash), Buckets: v.Buckets, Seed: v.Seed, Prefix: v.Prefix}
}

// ownerOf returns the node that must answer a client at a port that the service names.
func (v serviceStatus) ownerOf(owners []string, client netip.AddrPort, port uint16) string {
	return owners[v.spec().Bucket(client, port)]
}

// ownerOfSource returns the node that must answer if the ports do not matter.
func (v serviceStatus) ownerOfSource(owners []string, client netip.Addr) string {
	return owners[v.spec().SourceOnly().Bucket(netip.AddrPortFrom(client, 0), 0)]
}
