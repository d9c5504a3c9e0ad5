// Package units knows the systemd units of a node's servers and of its agent.
//
// A node drains at a shutdown, and its servers must still run meanwhile. So the agent finds the units that listen on
// its services' ports, and lists them as After= in /run/systemd/system/earshot.service.d/50-earshot-servers.conf. It
// runs `systemctl daemon-reload` when a unit is new. The order at boot does not change, but a restart of the agent
// waits for a server that is starting. `earshot check` shows the order, and `earshot leave` removes the file.
//
// The agent stops before:
//
//   - the unit of a service, or of an instance of a template;
//   - a socket unit and its service;
//   - the engine's unit, such as docker.service, for a server in a container;
//   - the session's scope or user@UID.service, for a server in a login session or a user's service;
//   - all active services, if the server's unit is unknown: with cgroup v1 alone, or for a server in the kernel.
//
// A server that is ordered after earshot.service is left out, because that would be a cycle. `earshot check` warns of
// it.
//
// The package also asks systemd why the agent ends: for a restart, a stop or a shutdown.
package units
