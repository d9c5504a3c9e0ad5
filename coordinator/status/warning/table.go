package warning

import "slices"

var table []Kind

func row(code string, about About, severity Severity, clients Impact, headline, meaning, remedy string) Kind {
	table = append(table, Kind{code, about, severity, clients, headline, meaning, remedy})
	return table[len(table)-1]
}

// Kinds returns all rows.
func Kinds() []Kind { return slices.Clone(table) }

// Lookup returns the row of a code.
func Lookup(code string) (Kind, bool) {
	if i := slices.IndexFunc(table, func(k Kind) bool { return k.Code == code }); i >= 0 {
		return table[i], true
	}
	return Kind{}, false
}

// Services.
var (
	NoOwner = row("no_owner", Service, Critical, SomeClients, "no node for clients of {subject}",
		"Some clients of the service have no living node, so they get no reply. A failover ends that. If it lasts, no node is able or allowed to take them.",
		"Start a node, bring one back with `earshot in`, or widen the service's `nodes`. `earshot status` says for each node why it gets no clients.")
	NoReadyNode = row("no_ready_node", Service, Critical, AllClients, "no node can serve {subject}",
		"No node can serve the service, mostly because the health check fails everywhere. With `fallback: keep` the clients still go to those nodes.",
		"Start the servers, or repair what they all depend on. If they work, the check is wrong: `earshot service list` shows it.")
	FallbackOnly = row("fallback_only", Service, Critical, MaybeClients, "{subject} fails its check everywhere",
		"The health check fails on all nodes. Clients go to those that pass the fallback check or, without one, whose server is alive.",
		"Repair the servers, or what they all depend on. `earshot status` has each node's reason.")
	CheckSuspect = row("check_suspect", Service, Critical, MaybeClients, "the check of {subject} may be wrong",
		"The health check fails on all nodes, because the server turns it away: with an HTTP status from 300 to 499, a TLS alert or DNS REFUSED, or by listening only at the virtual IP. Clients may be served, or get the same answer. The other checks still cause a failover.",
		"Try the service from a client, and if it works, correct the check: `earshot service set SERVICE check=...`. `earshot service list` shows the checks. Otherwise repair the servers.")
	Refusing = row("refusing", Service, Critical, AllClients, "no node can serve {subject}",
		"No node can serve the service, and it has `fallback: refuse`, so new connections are refused.",
		"Start the servers, or repair what they all depend on. If they work, the check is wrong: `earshot service list` shows it.")
	NoEntry = row("no_entry", Service, Critical, AllClients, "no entry node for {subject}",
		"The service's address has `mac_mode: unicast`, and no node receives its frames.",
		"Start a node of any service at that address.")
	Fenced = row("fenced", Service, Critical, AllClients, "no quorum for {subject}",
		"The nodes have lost their leader, and this service is not served without one. Either it has `quorum_loss: fence`, or most of three or more nodes are gone and it lacks `quorum_loss: last_node`. Or the node that has taken over is not among its `nodes`.",
		"Repair the network between the nodes, or start the missing node. The first warning of `earshot status` says which.")
	CannotServe = row("cannot_serve", Service, Warn, NoClients, "{node} cannot serve {subject}",
		"The node's health check fails, its interface is missing or down, clients do not reach it, or their handshakes fail. Other nodes take its clients of this service, if they can.",
		"Repair the server or the link, and the node returns by itself. After a mistyped `interface`, fix the file and run `earshot reload`.")
	SecondPrimary = row("second_primary", Service, Critical, NoClients, "a second primary of {subject} on {node}",
		"The node's database passes the check of a primary, but another one has been the primary meanwhile. It may lack writes, so it gets no clients, also if the other one fails.",
		"Compare the copies first: query the newest rows at each node's own address, and start a node that is off for that. Back up both. Then make the older copy a replica, which overwrites it. If this node has the right data: `earshot move SERVICE NODE --force`.")
	Barred = row("barred", Service, Warn, NoClients, "{node} may lack writes of {subject}",
		"The node's database may lack writes: it has been the primary, or its role was unknown while the active node served. It would get no clients after a promotion.",
		"Make the database a replica: the bar ends when the health check shows that beside the primary. A check that only fails cannot show that: let it print `replica` when the database says so.")
	StopPending = row("stop_pending", Service, Warn, NoClients, "{subject} has not stopped on {node}",
		"The hook `on_role` has not stopped this node's server, and another node has the role. Two servers may run.",
		"See this node's log for the hook, and stop the server by hand if it hangs.")
	FailoverAtRisk = row("failover_at_risk", Service, Warn, NoClients, "{subject} may not fail over",
		"The service has one active node, and a standby may be unable to take over.",
		"Repair the standby, or bring one in.")
	ServerBusy = row("server_busy", Service, Warn, MaybeClients, "{subject} is overloaded on {node}",
		"The node's server is too slow for its health check, but works for its clients. It keeps them, because their load would overload the next node.",
		"Give the server more workers, limit the requests of a single client, or add a node. If only this node is slow, take it out with `earshot out`.")
	CheckBlind = row("check_blind", Service, Warn, NoClients, "the check of {subject} is blind on {node}",
		"A port leads to a server whose sockets the `socket` check cannot read, and which does not answer its test packet, as in a rootless container. If that server dies, the node keeps its clients.",
		"Add a check in the server's protocol, or an `exec` check: `earshot service set SERVICE check+=...`. If the agent runs in a container, give it `--pid host`.")
	HandshakesFail = row("handshakes_fail", Service, Critical, SomeClients, "handshakes fail on {node}",
		"The clients of a port do not complete their handshakes with the node. No other node does better, so nothing moves.",
		"Run `earshot check`, which tests each port of each node over the wire. The warning names the step that fails and its likely causes.")
	HandshakesUnfinished = row("handshakes_unfinished", Service, Warn, MaybeClients, "unfinished handshakes on {node}",
		"All sampled handshakes of a port fail, but the node may still serve its wanted clients. That is a SYN flood, banned hosts on a quiet site, or a fault.",
		"Try the service from a client. If that works, filter a flood upstream and keep `net.ipv4.tcp_syncookies` on. Otherwise run `earshot check`.")
	ClientsFail = row("clients_fail", Service, Warn, MaybeClients, "many handshakes fail on {node}",
		"The node serves some clients, but far more of its handshakes fail than on the other nodes. Hosts that its firewall refuses do not count. Nothing moves.",
		"Compare the node's routes with those of the others: `ip route get CLIENT`. `ss -tn state syn-recv` lists the clients that wait. Until the repair, `earshot out` gives its clients to the other nodes.")
	PortClosed = row("port_closed", Service, Critical, SomeClients, "a closed port on {node}",
		"The node's firewall closes a port of the service for every client. No ready node is known to do better, so nothing moves.",
		"Run the command in the warning on that node. If the port is closed on purpose, remove it from the service: `earshot service set SERVICE ports=...`.")
	PortRestricted = row("port_restricted", Service, Warn, MaybeClients, "a restricted port on {node}",
		"The node's firewall closes a port of the service, but no client is known to fail. The node has no share, only has open connections that the rules pass, or admits the other nodes and no other host has come.",
		"Run the command in the warning on that node. If the nodes are the only clients, admit their network in place of their addresses.")
	PortUntracked = row("port_untracked", Service, Warn, NoClients, "a NOTRACK rule on {node}",
		"A NOTRACK rule exempts a port of the service from connection tracking. During a drain, its open connections hang and new ones fail.",
		"Delete the rule. If the conntrack table fills up, raise `net.netfilter.nf_conntrack_max`, and for DNS set `udp_timeout`.")
	WrongSource = row("wrong_source", Service, Critical, MaybeClients, "{subject} replies from the wrong address",
		"A UDP server replies from the node's own address in place of the virtual IP. Most clients and all NAT routers drop such replies.",
		"Bind the server to the virtual IP, or turn on its option for hosts with several addresses, such as OpenVPN's `multihome`.")
	OutsideNodes = row("outside_nodes", Service, Warn, NoClients, "{subject} runs outside its nodes",
		"None of the service's `nodes` is in. Nodes that are out, or not in that list, go on serving it.",
		"Start one of its nodes, bring one back with `earshot in`, or widen the list: `earshot service set SERVICE nodes=...`.")
	UnknownNodes = row("unknown_nodes", Service, Warn, NoClients, "{subject} names an unknown node",
		"The service's `nodes` names a node that is no member, as after a rename. Fewer nodes serve it than the list suggests.",
		"Let that node join, or correct the list: `earshot service set SERVICE nodes=...`.")
	RedirectFamily = row("redirect_family", Service, Warn, NoClients, "local clients do not reach {node}",
		"The service has `local_clients: redirect`, but other nodes cannot send their local clients to this node.",
		"Give the node a `listen` address of the same IP version as the virtual IP.")
)

// Nodes and quorum.
var (
	NoQuorum = row("no_quorum", Cluster, Critical, AllClients, "no quorum",
		"This node reaches less than a majority of the voters. Without a majority, leases end and nothing can be changed.",
		"Run `earshot status` on the other nodes: they may have a quorum without this one. Start the missing voters, or repair the network. `earshot status` on this node has the next step, also for voters that are gone for good. With `quorum_loss: last_node`, a node that is left takes over, unless it sees that others serve, cannot serve, or had `peer_unheard`. A node that is out takes over after `earshot in`, which needs no quorum.")
	NoLeader = row("no_leader", Cluster, Warn, MaybeClients, "no leader",
		"This node has no leader that grants leases: it is starting, waits for peers, is refused or cut off, or an election is under way.",
		"Wait a few seconds for the start or the election. If it lasts, `earshot status` on this node has the reason and the next step.")
	Survivor = row("survivor", Cluster, Warn, NoClients, "one node serves alone",
		"One of two nodes is unreachable, or most voters of a larger cluster are. One node has taken all clients, and nothing can be changed.",
		"Start the missing nodes, or repair the network: they return without a command. `earshot recover` is only for changing a cluster whose nodes are gone for good.")
	ControlPathBlocked = row("control_path_blocked", Cluster, Critical, NoClients, "no failover without a quorum",
		"The nodes hear each other on the clients' network, and keep serving their shares. But they cannot follow a leader, mostly because TCP between them is blocked. Of three or more nodes, none can fail over.",
		"Open TCP port 7440 between the nodes, or repair the network of `listen`; do not run `earshot recover`, and do not restart all agents at once.")
	NodeFailed = row("node_failed", Cluster, Warn, NoClients, "a node is down",
		"Nodes have stopped responding, and were declared dead. Others take their clients.",
		"Start the machine or its agent, and it returns by itself. `journalctl -u earshot` there may say what happened. Remove a node that never comes back with `earshot forget`.")
	NoLease = row("no_lease", Node, Critical, AllClients, "no response from {node}",
		"The node has no lease, and is not declared dead yet. Its clients get no reply.",
		"Wait a second for the failover. If it recurs, the node stalls or loses packets: look at its CPU load and network, or raise `lease`.")
	NodeStopped = row("node_stopped", Node, Info, NoClients, "{node} stopped",
		"The node's machine was shut down, or its agent was stopped. Others have its clients.",
		"Start it, and it rejoins. Remove a node that never comes back with `earshot forget`.")
	Restarting = row("restarting", Node, Info, NoClients, "the agent restarts on {node}",
		"The node's kernel serves while its agent restarts. A crash of the machine would go unnoticed until `restart_lease` ends.",
		"Wait; if the agent does not come back, `systemctl status earshot` on that node says why.")
	NodeOut = row("node_out", Node, Warn, NoClients, "{node} out for hours",
		"The node was taken out more than two hours ago, and may have been forgotten. It serves no client, even if all other nodes fail.",
		"Run `earshot in` on it. Remove a node that is not needed with `earshot leave`.")
	OnlyVote = row("only_vote", Cluster, Warn, NoClients, "a single point of failure",
		"One node has the only vote. If it fails, the others stop serving, too, unless `quorum_loss` lets one take over.",
		"With two nodes, add a witness or a third node. `quorum_loss: survive` also helps, but is unsafe for a server with data. With more, start the missing nodes: they get a vote when they have been reliable for a while. That holds after `earshot recover`, too.")
	FenceMissed = row("fence_missed", Cluster, Warn, NoClients, "a node that is down may take over",
		"A service got `quorum_loss: fence` while a node was down or unreachable. That node goes by the former value. If it runs and reaches no other node, it may serve all clients, which is a split brain.",
		"Start each such node, or repair its network, while the others run. If one is gone for good, keep it off until its `data_dir` is empty, and run `earshot forget`.")
	NoSpareVoter = row("no_spare_voter", Cluster, Warn, NoClients, "no redundancy for the quorum",
		"So many voters have failed that one more failure ends the quorum. Only services with `quorum_loss: last_node` would go on.",
		"Start the failed nodes, or remove one that never comes back with `earshot forget`.")
	MajorityFailed = row("majority_failed", Cluster, Critical, MaybeClients, "most nodes are down",
		"Most voters have failed. Nothing can be changed, and leases end.",
		"Start them. `earshot recover` is only for changing a cluster whose nodes are gone for good.")
	TooSlow = row("too_slow", Node, Warn, NoClients, "too little CPU time on {node}",
		"The node takes too long to write its share into its kernel, so it stays failed.",
		"Give it more CPU time, or raise `lease`.")
	StateDiffers = row("state_differs", Node, Warn, NoClients, "a corrupt state on {node}",
		"The node's copy of the cluster's state is corrupt. It gets no lease for the seconds that it takes to fetch the leader's.",
		"Check the node's disk and memory. It repairs its state by itself.")
	HistoryLost = row("history_lost", Node, Warn, NoClients, "lost changes on {node}",
		"Parts of the cluster were changed while they were apart, as after `earshot recover` or a restore, and one part has given way. The warning says what that part had otherwise. If it was serving, the cluster takes along the services that only it had. Clients of any other such service get no reply.",
		"Repeat the changes that you still want, and then run `earshot status --seen` on any node. Until then the warning stays, also after a restart.")
	LogHalted = row("log_halted", Node, Critical, MaybeClients, "a halted log on {node}",
		"The node cannot apply the cluster's log, mostly because its version is too old for a change.",
		"Upgrade the node and restart its agent. `journalctl -u earshot` names the entry.")
	MixedVersions = row("mixed_versions", Cluster, Info, NoClients, "mixed versions",
		"The nodes run different versions. They work together, but new features may be refused.",
		"Finish the upgrade, and restart each agent.")
	KeyFileStale = row("key_file_stale", Node, Warn, NoClients, "a stale key file on {node}",
		"The node's key file is unreadable, or does not have the cluster's key. The old key still counts. The next start takes the key of a valid file. Without one it fails, or keeps the old key with `--last-good`.",
		"Restore the key file, with mode 0600. For a new key, give all nodes the same file and restart their agents. To keep the old key, overwrite the file with `earshot key save`, and give your configuration management the key from `earshot key show`.")
	RotationStuck = row("rotation_stuck", Node, Warn, NoClients, "an unfinished key rotation",
		"A rotation of the cluster key is not finished, so the old key still works.",
		"Start the node that the warning names, or remove it with `earshot forget`. The rotation then goes on by itself.")
)

// Moves from keepalived, and back.
var (
	Migrating = row("migrating", Cluster, Warn, MaybeClients, "a migration from keepalived is under way",
		"`earshot init --from` has not ended. keepalived serves, or the cluster does for a test. The status has no other warning meanwhile.",
		"Wait until the commands have ended. Ctrl-C undoes the migration.")
	RollbackWaits = row("rollback_waits", Cluster, Warn, NoClients, "a rollback to keepalived is under way",
		"`earshot leave --to` has pinned all clients to one node, and waits for the connections of the others. These still take over if that node fails.",
		"Wait for the command, or run it again if its machine has failed. To stay with Earshot after such a failure, run `earshot service set SERVICE nodes=` and `earshot move --unpin SERVICE BUCKETS` for each service.")
	RollbackUnfinished = row("rollback_unfinished", Cluster, Warn, MaybeClients, "a rollback to keepalived is unfinished",
		"One node hands the virtual IPs to its keepalived, or has done so. The others serve no client, and cannot tell whether keepalived does. The status has no other warning meanwhile.",
		"Run `earshot leave --to /etc/keepalived/keepalived.conf` on each node. There is no failover until then.")
	KeepalivedRuns = row("keepalived_runs", Node, Critical, MaybeClients, "keepalived runs on {node}",
		"A keepalived on the node has a virtual IP of the cluster in its config. It draws all clients to one machine, which resets the connections of the others.",
		"Run `systemctl stop keepalived && systemctl mask keepalived` on that node. If Ansible or Puppet has started it, change that, too.")
)

// The clients' network.
var (
	AddressConflict = row("address_conflict", Address, Critical, SomeClients, "another host has {subject}",
		"A host outside the cluster has the virtual IP. Clients that learn its MAC go there.",
		"Take the address from the host with the named MAC, or choose another virtual IP.")
	OtherCluster = row("other_cluster", Address, Critical, SomeClients, "split brain on {subject}",
		"Two clusters serve the virtual IP, so clients get two replies. Either two groups of nodes formed a cluster each, as when a node of a former cluster boots, or a clone, a snapshot or nodes that `earshot recover` gave up cannot rejoin: TCP is blocked, the keys differ, or their agents are too old.",
		"Run `systemctl disable --now earshot && earshot flush` on the nodes of one side only. The warning names these nodes, and says the same on both sides. It keeps a side on which `earshot recover` ran, otherwise the larger one, and otherwise the one with more changes. That may be a former cluster: compare `earshot service list` on both sides first, and keep the side that you want. The warning ends about 15 s later. Remove the cause before you enable those agents again; nodes of another cluster need an empty `data_dir` and `earshot join`.")
	Unresolved = row("unresolved", Address, Critical, SomeClients, "a host does not learn the MAC of {subject}",
		"The gateway or another host keeps asking for the virtual IP by ARP or neighbour discovery, so it does not get or accept the replies. For another host this is critical only if it ignores ARP from the cluster MAC and no client comes. With `active: one`, the gateway may also answer the active node, but not the virtual IP: that is critical if no client has come for a minute.",
		"Run `earshot service set SERVICE mac_mode=unicast`, or give the router a static entry: `earshot check --for VENDOR` prints it. With ARP inspection, make the nodes' switch ports trusted. If the ports filter addresses, allow the virtual IP there: on OpenStack, as an allowed address pair.")
	WrongMAC = row("wrong_mac", Address, Critical, SomeClients, "a host has a stale MAC for {subject}",
		"A router or host sends frames for the virtual IP to one node's MAC in place of the cluster MAC. The other nodes do not get them.",
		"Delete its ARP or neighbour entry for the virtual IP, which may be from the time before Earshot. If it does not learn the cluster MAC, run `earshot service set SERVICE mac_mode=unicast`.")
	MACUnreachable = row("mac_unreachable", Address, Critical, AllClients, "the cluster MAC does not work",
		"Tests between the nodes show that a switch delivers the cluster MAC to none of them, or that the gateway does not learn it. If that lasts for some seconds, the cluster takes `mac_mode: unicast` by itself. Otherwise the warning says why it cannot.",
		"Take the step that the warning names. `earshot check` has the settings for the switch or the router.")
	UnicastFallback = row("unicast_fallback", Address, Warn, NoClients, "{subject} has fallen back to unicast",
		"Clients could not reach the cluster MAC, so the cluster has changed the address to `mac_mode: unicast`. That costs one more hop, and a slower failover. The cluster never goes back by itself, and `earshot apply` keeps the mode.",
		"To stay with unicast, clear this warning with `earshot status --seen`. Otherwise repair the network, and run the command in the warning.")
	PortLossy = row("port_lossy", Cluster, Warn, MaybeClients, "the link of {subject} loses frames",
		"A node's link loses frames to any MAC, so its clients have to retransmit. Of two nodes, either may have the bad link.",
		"Check the node's cable and switch port: `ip -s link` shows its errors. Until the repair, take the node out with `earshot out`.")
	LargeFramesLost = row("large_frames_lost", Interface, Warn, MaybeClients, "an MTU mismatch on {node}",
		"Small frames pass between the nodes, and frames of the interface's MTU do not. Clients connect, and large requests or replies hang.",
		"Raise the MTU of the nodes' switch ports and of the links between their switches, or lower the interface's: `ip link set dev INTERFACE mtu 1500`.")
	FramesLost = row("frames_lost", Interface, Warn, MaybeClients, "lost frames on {node}",
		"Other nodes' frames to the cluster MAC do not arrive, or not all of them, so those of clients may not either. No node is better off, so nothing moves.",
		"Run `earshot check`. The reason is mostly a limit on multicast, or a filter for IP protocol 253. `mac_mode: unicast` needs no multicast.")
	RelayLost = row("relay_lost", Interface, Warn, MaybeClients, "lost relayed frames on {node}",
		"Frames of a service with `mac_mode: unicast` do not pass between the nodes.",
		"Check port isolation, source address filters and the MTU between the nodes, and run `earshot check`. A hypervisor's firewall must pass IP protocol 253, and must not drop connections of which it sees one direction.")
	GatewaySilent = row("gateway_silent", Interface, Warn, MaybeClients, "the gateway does not reply",
		"The default gateway does not reply. All nodes may have lost their uplink.",
		"Check the router, and the uplink and VLAN of the nodes' switch.")
	RouteLost = row("route_lost", Interface, Warn, MaybeClients, "no default route on {node}",
		"The node has lost its default route, so clients in other networks get no replies. It has no such clients, or no other node can take them.",
		"Add the route. If it was removed on purpose, restart the agent.")
	RouteDetour = row("route_detour", Interface, Warn, MaybeClients, "asymmetric routing on {node}",
		"Replies to other networks leave by another interface than the requests come by, as when a VPN takes the default route. No client has shown that they arrive, or that they are lost.",
		"Limit the VPN to its own networks, or add the routing rules in the warning. Put them into the machine's network configuration, too: with wg-quick, into `PostUp`.")
	RepliesLost = row("replies_lost", Interface, Critical, SomeClients, "the replies of {node} are lost",
		"A tunnel has taken the node's default route, and replies to clients go into it. Or that route has changed, and clients that were served before fail.",
		"Restore the default route, limit the VPN to its own networks, or add the routing rules in the warning. With wg-quick, put them into `PostUp`.")
	PeerUnheard = row("peer_unheard", Node, Warn, NoClients, "{node} would not take over",
		"The node does not hear a peer on the clients' network. So it would not take over as one of two nodes, or as the last node.",
		"Run `earshot check`, which names the reason. A hypervisor's firewall or a switch's ACL must pass IP protocol 253.")
	LinkLossy = row("link_lossy", Node, Warn, MaybeClients, "a link loses many frames",
		"One of two nodes counts as down, but some of its beacons arrive. The node that serves may be the one with the bad link, and both may serve at times.",
		"Check the cables and switch ports of both nodes: `ip -s link` shows their errors. Until the repair, pull the bad cable.")
)

// A node's kernel and machine.
var (
	MapNotApplied = row("map_not_applied", Node, Critical, MaybeClients, "the kernel of {node} lacks the newest rules",
		"The kernel refuses the newest rules or addresses. Or the agent is still writing them, which ends by itself.",
		"Run `earshot check` on the node: it names missing kernel modules and permissions. The agent keeps trying.")
	PartCrashed = row("part_crashed", Node, Warn, NoClients, "a crash in the agent on {node}",
		"A bug has crashed a side part of the agent within the last hour, such as a health check or a hook. The node serves on, and the part starts again. A check keeps its last result meanwhile.",
		"Undo the last change of the service or config, if it began with one. `earshot report` saves the stack trace. Give its archive to whoever built your package, or to the issue tracker of the repository that you cloned.")
	QueueFailed = row("queue_failed", Node, Warn, NoClients, "no packet queue on {node}",
		"The agent cannot use the kernel's packet queue, so new connections wait while clients move between nodes.",
		"Run `earshot check` on the node. The module `nfnetlink_queue` may be missing, or another program may have the queue.")
	KeepFailed = row("keep_failed", Node, Warn, NoClients, "no failover queue on {node}",
		"The agent cannot use packet queue 7441. When another node dies, clients that connect meanwhile wait a second, and idle connections are not reset.",
		"End the program that has the queue, or give it another number. `keep_syns: 0` does without the queue.")
	LeaseMayStall = row("lease_may_stall", Node, Warn, NoClients, "a firewall reload may stall {node}",
		"The node renews its lease by nftables transactions, which wait while another program loads a large ruleset.",
		"Repair what the warning names, or choose a `lease` that is longer than a reload of the firewall takes.")
	XDPFailed = row("xdp_failed", Node, Warn, NoClients, "no XDP on {node}",
		"The config has `xdp: true`, but the program is not attached. The rules drop other nodes' frames, at a higher CPU cost.",
		"Repair what the warning names, or remove `xdp` from the config.")
	ConntrackFull = row("conntrack_full", Node, Warn, MaybeClients, "a full conntrack table on {node}",
		"The kernel's connection tracking table is nearly full. When it is full of established flows, new ones are dropped.",
		"Raise `net.netfilter.nf_conntrack_max` as the warning says, and keep the value in `/etc/sysctl.d`.")
	ConntrackEvicts = row("conntrack_evicts", Node, Warn, NoClients, "a full conntrack table on {node}",
		"The kernel's connection tracking table is full of short flows, such as DNS queries or the SYNs of a flood. It evicts these, and drops no new flow. But counts of flows and drains take longer.",
		"Give a DNS or NTP service a short `udp_timeout`, or raise `net.netfilter.nf_conntrack_max` as the warning says.")
	ListenLost = row("listen_lost", Node, Warn, NoClients, "a lost cluster address on {node}",
		"The machine has lost the address on which the agent listens for other nodes.",
		"Check the link and its address. If the address has changed for good, restart the agent so that it takes the new one.")
	DiskSlow = row("disk_slow", Node, Warn, NoClients, "a slow disk on {node}",
		"Writes to `data_dir` are slow. Failovers and other changes may wait for them.",
		"Find what loads that disk, or move `data_dir` to a faster one.")
	DiskHung = row("disk_hung", Node, Warn, NoClients, "a hung disk on {node}",
		"A write to `data_dir` does not end. Failovers and other changes may wait for it.",
		"Look into `journalctl -k`, and repair the disk or its storage network.")
	DiskFull = row("disk_full", Node, Warn, NoClients, "a full disk on {node}",
		"The file system of `data_dir` is full. Failovers and other changes may wait for it.",
		"Make room, but delete nothing in `data_dir`. The agent goes on by itself.")
	DiskLow = row("disk_low", Node, Warn, NoClients, "little disk space on {node}",
		"The file system of `data_dir` is nearly full.",
		"Make room, but delete nothing in `data_dir`.")
)

// A node's config.
var (
	ConfigInvalid = row("config_invalid", Node, Warn, NoClients, "a config error on {node}",
		"The config file had an error at the last start or reload. The previous config stays active. Without `--last-good`, the agent would not start again.",
		"Fix the file and run `earshot reload`, which lists all errors.")
	RestartNeeded = row("restart_needed", Node, Warn, NoClients, "a pending restart on {node}",
		"The config file has changes that take effect only after a restart.",
		"Run `systemctl restart earshot`, or undo the changes and run `earshot reload`.")
	ServiceDiffers = row("service_differs", Service, Warn, NoClients, "a config that is not in effect on {node}",
		"The node's config file and the cluster disagree about the service. The cluster's definition counts.",
		"Fix the file and run `earshot reload`, or change the cluster with the command that the warning names.")
	PreferInvalid = row("prefer_invalid", Service, Warn, NoClients, "a config error on {node}",
		"The node's `prefer` names buckets that the service does not have.",
		"Fix `prefer` in the config file, and run `earshot reload`.")
	WeightUnreadable = row("weight_unreadable", Node, Warn, NoClients, "an unreadable weight on {node}",
		"The node cannot read its weight, and keeps the last one.",
		"Write a number into the file that `weight` names.")
	HTTPFailed = row("http_failed", Node, Warn, NoClients, "no status page on {node}",
		"The agent cannot listen on the address of `http`, so there is no status page and there are no metrics.",
		"Free the port, or change `http` and run `earshot reload`. The agent tries again every second.")
	HookFailed = row("hook_failed", Hook, Warn, NoClients, "a failed hook on {node}",
		"The last run of a hook failed or timed out.",
		"Read the hook's output in `journalctl -u earshot`. The warning ends with the hook's next success, or with `earshot reload`.")
)
