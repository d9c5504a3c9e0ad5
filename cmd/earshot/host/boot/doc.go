// Package boot finds what would go wrong at this machine's next shutdown or boot, or behind its firewall, and names the
// command that cures it. It changes nothing. `init`, `join`, `service add` and `check` use it.
//
// It finds:
//
//   - A firewall that blocks TCP 7440 from another node, or a service's port from all clients. `join` stops if no node
//     could reach the machine.
//   - A port that is open only until the next boot.
//   - A server that binds to the virtual IP, which is missing when the server starts. Sockets with IP_FREEBIND are
//     fine, and so are BIND, ntpd, and dnsmasq with bind-dynamic.
//   - A data_dir, socket or key_file outside the sandbox of the agent's unit.
//   - A unit of the agent or of a server that is not enabled, and a server that was started by hand.
//   - A server that would stop before the agent.
//
// The firewall is judged by the kernel's rules, as nft and iptables-save list them. A port counts as blocked only if
// the rules surely drop its packets. It does not if it is open to some clients, translated by DNAT, or behind a match
// that Earshot cannot evaluate, such as an ipset. Services without ports and saved iptables rules are not checked.
package boot
