package netcheck

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"

	"earshot/internal/text/shell"
	"earshot/nft/spec"
)

// HostKeys are the public keys of a node's SSH server at one port of a service.
type HostKeys struct {
	Service string `json:"service"`
	Port    string `json:"port"`
	// Keys has the fingerprints by type.
	Keys map[string]string `json:"keys"`
	// Since is the index of the log at which the node has joined or come back.
	Since uint64 `json:"since"`
}

// OtherHostKeys name the nodes whose SSH server has other keys than the clients know. A client that moves there refuses to
// connect. Clients know the keys that most nodes have, and among equals the keys of the oldest node.
func OtherHostKeys(reports []Report) (findings []Finding) {
	type server struct {
		node string
		HostKeys
	}
	byPort := map[string][]server{}
	for _, r := range reports {
		for _, k := range r.HostKeys {
			byPort[k.Service+" "+k.Port] = append(byPort[k.Service+" "+k.Port], server{r.Node, k})
		}
	}
	for _, port := range slices.Sorted(maps.Keys(byPort)) {
		all := byPort[port]
		others := func(s server) []server {
			return slices.DeleteFunc(slices.Clone(all), func(o server) bool { return maps.Equal(o.Keys, s.Keys) })
		}
		known := slices.MinFunc(all, func(a, b server) int {
			return cmp.Or(len(others(a))-len(others(b)), cmp.Compare(a.Since, b.Since), cmp.Compare(a.node, b.node))
		})
		for _, s := range others(known) {
			findings = append(findings, Finding{
				Severity: spec.Warn, Node: s.node, Service: s.Service,
				What: fmt.Sprintf("its SSH server on port %s has other host keys than that of %s, so a client that moves between them refuses to connect", s.Port, known.node),
				Mend: copyHostKeys(hostOf(known.node, reports)),
				Note: fmt.Sprintf("on %s, if the server is OpenSSH with its keys in /etc/ssh. If the clients know the keys of %[1]s, copy them the other way. "+
					"The old keys stay as backups. Those who log in to %[1]s itself get the new keys, too", s.node),
			})
		}
	}
	return findings
}

// copyHostKeys has two steps, because sudo needs a terminal to ask for a password, and that would change the archive.
func copyHostKeys(from string) string {
	return fmt.Sprintf(`ssh -t %s 'umask 077 && cd /etc/ssh && sudo tar -c ssh_host_*key ssh_host_*.pub >~/host-keys.tar' && `+
		`ssh %[1]s 'cat host-keys.tar && rm host-keys.tar' | sudo tar --backup=numbered -xC /etc/ssh && sudo pkill -HUP -F /run/sshd.pid`, shell.Quote(from))
}

// hostOf is the address at which the others reach a node, or else its name.
func hostOf(node string, reports []Report) string {
	for _, r := range reports {
		for _, l := range r.Links {
			if host, _, err := net.SplitHostPort(l.Address); err == nil && l.To == node {
				return host
			}
		}
	}
	return node
}
