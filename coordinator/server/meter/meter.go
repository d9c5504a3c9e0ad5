// Package meter has the metrics of a node, and the other data of its web pages. For the metrics it asks no
// other node.
package meter

import (
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"sync"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/event"
	"earshot/coordinator/handoff"
	"earshot/coordinator/handoff/successor"
	"earshot/coordinator/lease"
	"earshot/coordinator/protocol"
	"earshot/coordinator/readiness"
	"earshot/coordinator/readiness/handshake"
	"earshot/coordinator/readiness/segment"
	"earshot/coordinator/status"
	"earshot/coordinator/status/machine"
	"earshot/coordinator/status/metrics"
	"earshot/coordinator/status/warning"
	"earshot/hashmode"
	"earshot/internal/oplog"
	"earshot/nft/spec"
	"earshot/raftstore"
	"earshot/raftstore/cluster"
)

// A Meter has the parts of a node that are measured. It is the web.Site of the node.
type Meter struct {
	Node, Version string
	Witness       bool
	Checked       bool // the node can have health checks
	Timing        protocol.Timing
	Store         Store
	Kernel        Kernel // nil on a witness
	Log           *slog.Logger

	Progress  *protocol.ProgressBoard
	Holder    *lease.Holder
	Readiness *readiness.Node
	Handoff   *handoff.Node
	Successor *successor.Successor
	Segment   *segment.Monitor
	Traffic   *machine.Traffic
	Watch     *handshake.Monitor // may be nil
	Others    *machine.OtherClusters
	Commits   *metrics.Histogram
	Events    *event.History
	Observer  *status.Observer
	Reporter  status.Reporter

	// ConfigOK reports that the config file is valid, loaded, and matches the cluster.
	ConfigOK  func() bool
	HTTPNames func() []string

	mu        sync.Mutex // guards packets
	packetsAt time.Time
	packets   map[spec.Packets]uint64
	repeats   oplog.Repeats
}

// Store is the replicated state.
type Store interface {
	status.Store
	Disk() raftstore.DiskState
}

// Kernel is this node's kernel.
type Kernel interface {
	AddressConflicts() []spec.Conflict
	Packets() (map[spec.Packets]uint64, error)
}

// packetsEvery is the least time between two readings of the rules' counters: the kernel lists all
// rules for it.
const packetsEvery = 5 * time.Second

// served is the state by which this node serves clients. On a survivor the log lags behind it.
func (m *Meter) served() *cluster.State { return m.Reporter.Store.State() }

// page has all metrics.
func (m *Meter) page(now time.Time) []byte {
	var t metrics.Text
	st := m.served()
	m.aboutNode(&t, st, now)
	m.aboutLease(&t, now)
	m.aboutMachine(&t)
	m.aboutCluster(&t, st)
	m.aboutBuckets(&t, st)
	alerts := m.Reporter
	alerts.TrustsClaim = true // an outage must page before the first client meets it
	m.aboutClients(&t, alerts.Local())
	m.aboutFlows(&t)
	m.aboutPackets(&t, now)
	m.aboutTraffic(&t, st)
	m.aboutHandshakes(&t)
	m.aboutServers(&t, st)
	t.Process()
	page, err := t.Encode()
	if err != nil {
		m.repeats.Warn(m.Log, "some metrics are left out", "error", err)
	}
	return page
}

func (m *Meter) aboutNode(t *metrics.Text, st *cluster.State, now time.Time) {
	role := api.RoleNode
	if m.Witness {
		role = api.RoleWitness
	}
	granted, answers, _ := m.Reporter.Node.LeaseStatus(now)
	t.Gauge("build_info", "The version of the agent.").Set(1, "version", m.Version, "goversion", runtime.Version())
	t.Gauge("node_info", "The name and the role of the node.").Set(1, "node", m.Node, "role", role)
	t.Gauge("answering", "1 while the node has a lease and serves its buckets.").SetBool(answers && !m.Witness)
	t.Gauge("quorum", "1 while a leader with quorum grants leases to the node.").SetBool(granted)
	silent, _ := m.Reporter.Node.ClaimsFor()
	t.Gauge("survivor", "1 while the node serves all buckets, because its only peer or most voters are unreachable.").SetBool(silent != "")
	t.Gauge("leader", "1 while the node leads the cluster.").SetBool(m.Store.Leadership().Self)
	t.Gauge("out", "1 while an operator has taken the node out.").SetBool(st.Nodes[m.Node].Out)
	warnings := len(m.Reporter.Node.Report().Warnings)
	if _, promised := m.Reporter.Node.Promised(); promised || silent != "" { // the status has that as a warning
		warnings++
	}
	t.Gauge("config_ok", "1 while the config file is valid, loaded, and matches the cluster.").SetBool(m.ConfigOK())
	t.Gauge("warnings", "Warnings of the node about itself, as in the status.").Set(float64(warnings))
	t.Counter("repairs_total", "Repairs of rules or addresses that another program had changed.").Set(float64(m.Reporter.Node.Repairs()))
}

func (m *Meter) aboutLease(t *metrics.Text, now time.Time) {
	margins := m.Holder.Margins(now)
	t.Gauge("lease_seconds", "The configured lease.").SetTime(m.Timing.Lease)
	t.Histogram("lease_remaining_ratio", "The part of the lease that was left at each renewal.", margins.Left)
	t.Counter("lease_losses_total", "How often the lease ran out.").Set(float64(margins.Losses))
	t.Counter("silent_seconds_total", "How long the node was without a lease after it had one.").SetTime(margins.WithoutLease)
}

func (m *Meter) aboutMachine(t *metrics.Text) {
	disk := m.Store.Disk()
	t.Gauge("disk_write_seconds", "How long a write to the data directory takes: the last one, or the one that is still waiting.").SetTime(disk.WriteTime())
	t.Gauge("disk_full", "1 while a write to the data directory waits for free space.").SetBool(disk.Full)
	t.Gauge("segment_faults", "Faults of the clients' segment for which no buckets move.").Set(float64(len(m.Segment.Warnings())))
}

func (m *Meter) aboutCluster(t *metrics.Text, st *cluster.State) {
	counts := m.Observer.Counts()
	t.Counter("leader_changes_total", "New leaders that the node has seen.").Set(float64(counts.Leaders))
	t.Counter("hiccups_total", "How often the node has seen a member fail and return within its grace.")
	for _, name := range st.NodeNames() {
		t.Set(float64(counts.Hiccups[name]), "member", name)
	}
	states := map[string]int{}
	failedServers := map[string]bool{}
	for _, n := range st.Nodes {
		states[status.StateOf(st, n)]++
		failedServers[n.ServerID] = n.Failed
	}
	t.Gauge("members", "Nodes of the cluster by their state, witnesses among them.")
	for _, state := range []string{api.StateIn, api.StateOut, api.StateDraining, api.StateFailed, api.StateStopped} {
		t.Set(float64(states[state]), "state", state)
	}
	voters, failed := cluster.Voters(m.Store.Servers()), 0
	for _, s := range voters {
		if failedServers[s.ID] {
			failed++
		}
	}
	t.Gauge("voters", "Nodes that vote.").Set(float64(len(voters)))
	t.Gauge("voters_failed", "Nodes that vote and have failed.").Set(float64(failed))
	t.Gauge("map_epoch", "The version of the map that the node knows.").Set(float64(st.Epoch))
	t.Gauge("raft_applied_index", "The newest log entry that the node has applied.").Set(float64(st.Index))
	t.Histogram("raft_commit_seconds", "How long commits took while the node led.", m.Commits)
}

func (m *Meter) aboutBuckets(t *metrics.Text, st *cluster.State) {
	names := st.ServiceNames()
	t.Gauge("service_buckets", "Buckets of the service.")
	for _, name := range names {
		t.Set(float64(st.Services[name].Map.Len()), "service", name)
	}
	t.Gauge("buckets", "Buckets of the node by what it does with them: own; inherit, former owners may have flows there; waiting for a release; drain, given away.")
	known := m.Progress.All()
	for _, name := range names {
		share := handoff.Shares(st.Services[name].Map, known)[m.Node]
		if m.Reporter.Fenced(st.Services[name]) {
			share = handoff.Share{}
		}
		for _, one := range []struct {
			state string
			role  handoff.Role
		}{{"own", handoff.Own}, {"inherit", handoff.TakenOver}, {"waiting", handoff.TakingOver}, {"drain", handoff.Draining}} {
			t.Set(float64(share[one.role].Len()), "service", name, "state", one.state)
		}
	}
	counts := m.Observer.Counts()
	t.Counter("buckets_gained_total", "Buckets that the node has started to serve.")
	for _, name := range names {
		t.Set(float64(counts.Gained[name]), "service", name)
	}
	t.Counter("buckets_lost_total", "Buckets that the node has stopped serving.")
	for _, name := range names {
		t.Set(float64(counts.Lost[name]), "service", name)
	}
	t.Histogram("map_install_seconds", "How long the node took to bring a new map into its kernel.", m.Handoff.InstallTimes())
	t.Histogram("handoff_seconds", "How long new clients of a moved bucket waited until the node served them.", m.Handoff.TakeoverTimes())
}

// aboutClients writes the verdicts and the warnings.
func (m *Meter) aboutClients(t *metrics.Text, s api.Status) {
	t.Gauge("clients_served", "1 for the verdict on the clients of the service: all, some or none are served, or that is unknown.")
	for _, v := range s.Services {
		for _, verdict := range []string{api.ServedAll, api.ServedSome, api.ServedNone, api.ServedUnknown} {
			t.SetBool(v.Verdict.Served == verdict, "service", v.Name, "verdict", verdict)
		}
	}
	t.Gauge("buckets_unanswered", "Buckets that no node serves.")
	for _, v := range s.Services {
		unanswered, _ := hashmode.ParseSet(v.Ownerless, v.Buckets) // none, if the text is empty
		t.Set(float64(unanswered.Len()), "service", v.Name)
	}
	t.Gauge("entry", "1 while the node receives the frames of the unicast service, and relays them.")
	for _, v := range s.Services {
		t.SetBool(v.Entry == m.Node, "service", v.Name)
	}
	count := map[string]int{}
	for _, w := range s.Details {
		if w.Node == "" || w.Node == m.Node || w.Is(warning.NodeOut) { // a node that is out may be off
			count[w.Code]++
		}
	}
	t.Gauge("warnings_by_code", "Warnings about the node, and about the cluster and its services as the node sees them.")
	for _, k := range warning.Kinds() {
		t.Set(float64(count[k.Code]), "code", k.Code, "severity", string(k.Severity))
	}
}

func (m *Meter) aboutFlows(t *metrics.Text) {
	measured, err := m.Handoff.Measure()
	if err != nil {
		m.Log.Debug("flows not measured", "error", err)
		return
	}
	names := m.Store.State().ServiceNames()
	t.Gauge("flows", "Open flows, as counted up to 10 s ago, or 20 s on a busy node.")
	for _, name := range names {
		t.Set(float64(measured[name].Open), "service", name)
	}
	t.Gauge("drain_flows", "Open flows in buckets that the node has given away.")
	for _, name := range names {
		t.Set(float64(measured[name].Draining), "service", name)
	}
	t.Counter("flows_cut_total", "Connections that the node has reset at the end of a drain.")
	for _, name := range names {
		t.Set(float64(measured[name].Cut), "service", name)
	}
}

// aboutPackets writes what the rules have counted.
func (m *Meter) aboutPackets(t *metrics.Text, now time.Time) {
	if m.Kernel == nil {
		return
	}
	m.mu.Lock()
	if now.Sub(m.packetsAt) >= packetsEvery {
		found, err := m.Kernel.Packets()
		if err != nil {
			m.Log.Debug("packets not counted", "error", err)
		} else {
			m.packets, m.packetsAt = found, now
		}
	}
	packets := m.packets
	m.mu.Unlock()
	kinds := make([]spec.Packets, 0, len(packets))
	queued := uint64(0)
	for kind, n := range packets {
		switch kind.Reason {
		case spec.Queued:
			queued += n
		case spec.Relayed, spec.Copied, spec.Kept:
		default:
			kinds = append(kinds, kind)
		}
	}
	slices.SortFunc(kinds, spec.Packets.Compare)
	t.Counter("frames_dropped_total", "Packets that the rules or XDP have dropped, by reason: foreign, another node's client; no_lease; "+
		"old_flow, another node's flow; overload, the queue is full; refused, no node can serve; closed, by other_ports; "+
		"copy_limit, too many fragments or ICMP errors to copy to all nodes. The service is empty where all share a rule.")
	for _, kind := range kinds {
		t.Set(float64(packets[kind]), "service", kind.Service, "reason", string(kind.Reason))
	}
	t.Counter("frames_relayed_total", "Frames of unicast services that this node has sent on: to their owner, or to all nodes.")
	t.Set(float64(packets[spec.Packets{Reason: spec.Relayed}]), "to", "owner")
	t.Set(float64(packets[spec.Packets{Reason: spec.Copied}]), "to", "all")
	t.Counter("frames_held_total", "Packets that have waited for the agent's decision.").Set(float64(queued))
	released, tickled := m.Successor.Counts()
	t.Counter("frames_kept_total", "Packets that this node has kept for a failover. They count as dropped, too.").Set(float64(packets[spec.Packets{Reason: spec.Kept}]))
	t.Counter("frames_released_total", "Kept packets that this node has served after a failover.").Set(float64(released))
	t.Counter("connections_tickled_total", "Connections of dead or drained nodes whose clients this node has made ask for a reset.").Set(float64(tickled))
}

func (m *Meter) aboutTraffic(t *metrics.Text, st *cluster.State) {
	if m.Kernel == nil {
		return
	}
	sums, err := m.Traffic.Sums()
	if err != nil {
		m.Log.Debug("traffic not counted", "error", err)
		return
	}
	names := st.ServiceNames()
	t.Counter("connections_total", "New TCP connections, and new flows of other protocols, that the node has served.")
	for _, name := range names {
		t.Set(float64(sums[name].Connections), "service", name)
	}
	t.Counter("packets_total", "Packets from clients (in) and to clients (out).")
	for _, name := range names {
		t.Set(float64(sums[name].PacketsIn), "service", name, "direction", "in")
		t.Set(float64(sums[name].PacketsOut), "service", name, "direction", "out")
	}
	t.Counter("bytes_total", "Bytes from clients (in) and to clients (out), including IP headers.")
	for _, name := range names {
		t.Set(float64(sums[name].BytesIn), "service", name, "direction", "in")
		t.Set(float64(sums[name].BytesOut), "service", name, "direction", "out")
	}
}

func (m *Meter) aboutHandshakes(t *metrics.Text) {
	seen := m.Watch.Seen()
	names := slices.Sorted(maps.Keys(seen))
	t.Counter("handshakes_sampled_total", "Sampled TCP handshakes of clients that the firewall admits: up to 20 a second.")
	for _, name := range names {
		t.Set(float64(seen[name].Total.Sampled), "service", name)
	}
	t.Counter("handshakes_failed_total", "Sampled TCP handshakes that did not complete, although the client tried again.")
	for _, name := range names {
		t.Set(float64(seen[name].Total.Failed), "service", name)
	}
	t.Gauge("last_client_timestamp_seconds", "When the node last served a new client, or 0 if it has not since the agent's start.")
	for _, name := range names {
		t.Set(float64(max(seen[name].LastClient.Unix(), 0)), "service", name)
	}
}

func (m *Meter) aboutServers(t *metrics.Text, st *cluster.State) {
	if m.Kernel == nil {
		return
	}
	names := st.ServiceNames()
	notReady, byCheck := m.Readiness.NotReady()
	t.Gauge("serving", "1 while the node can serve the service. A standby that fails its check while another node passes has no value.")
	for _, name := range names {
		if st.Services[name].Allows(m.Node) && !m.Readiness.Excused(st, name, byCheck) { // an alert would take these for faults
			t.SetBool(notReady[name] == "", "service", name)
		}
	}
	conflicts, others := m.Kernel.AddressConflicts(), m.Others.At()
	t.Gauge("address_conflicts", "Hosts outside the cluster that have the address of the service.")
	for _, name := range names {
		address := st.Services[name].Address.Addr()
		n := len(others[address])
		for _, c := range conflicts {
			if c.Address == address {
				n++
			}
		}
		t.Set(float64(n), "service", name)
	}
	if !m.Checked {
		return
	}
	checks := m.Readiness.Measure()
	names = slices.DeleteFunc(names, func(name string) bool { _, has := checks[name]; return !has })
	t.Gauge("check_seconds", "How long the last attempt of a health check took.")
	for _, name := range names {
		t.SetTime(checks[name].Took, "service", name)
	}
	t.Counter("check_failures_total", "Attempts of health checks that failed.")
	for _, name := range names {
		t.Set(float64(checks[name].Failures), "service", name)
	}
}
