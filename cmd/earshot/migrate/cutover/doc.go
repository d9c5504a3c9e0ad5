// Package cutover moves virtual IPs from keepalived to a new cluster while clients use them. It is for `init --from`
// and `join --from`, which run at the same time, one on each machine. The agents only show it in the status: the commands
// use what an operator could type, and see each other's steps in the cluster's state.
//
// The key `nodes` of each service shows how far they are. Its first name is no machine's:
//
//	[keepalived]                The service is defined, and no node has its address. keepalived serves.
//	[keepalived, n1]            n1 has stopped its keepalived, and serves the address that it had.
//	[keepalived, n1, n2]        All nodes have the address, for the test. The buckets are pinned to n1.
//	as in the config            The test has passed. That is the commit.
//	[keepalived-on-n1, n1, n2]  `leave --to` has pinned the buckets to n1, and waits. n2 can still take over.
//	[keepalived-again, n1]      That wait is over, or a command has given up. n1 hands the address back.
//
// Each change names the definition that it replaces, so Raft lets either the commit or a withdrawal succeed.
//
// # The checks
//
// keepalived sends no client to a backup, so nobody knows whether that can serve. Each machine must pass all checks in the
// agent's sandbox before its keepalived stops. A backup cannot try a check that connects to the virtual IP, because the
// master would answer. So its checks begin anew when it has the address, and the test waits for their success.
//
// # The order
//
// A keepalived that stops makes the next backup its successor. So a machine without a virtual IP stops its keepalived
// first, and then takes its node out to say that it is ready. When all are, the master brings them in. That is the signal
// for each machine that has an address to stop its keepalived, and to take the address the moment that it is gone. Clients
// stay on that machine until the commit, so neither the cutover nor its undoing breaks a connection. If several
// machines have addresses, each drops the others' last advert, or its keepalived could win the race against its own stop.
//
// # The watchdog
//
// A command may be killed at any step: sudo kills it when an SSH connection ends. So it undoes nothing itself. It tells
// a [Watchdog], a process outside its session, what it is about to change. When the command ends, the watchdog either
// completes the commit or hands the addresses back: see package rollback. Until the commit only keepalived is enabled,
// so a reboot undoes the migration, too.
package cutover
