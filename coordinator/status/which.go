package status

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"earshot/coordinator/api"
	"earshot/hashmode"
	"earshot/raftstore/cluster"
)

// Which says which node serves a client of the service.
func Which(st *cluster.State, service, client, port string) (api.Which, error) {
	v, known := st.Services[service]
	if !known {
		return api.Which{}, fmt.Errorf("%w %q", cluster.ErrUnknownService, service)
	}
	src, err := parseClient(v, client)
	if err != nil {
		return api.Which{}, err
	}
	dport, err := parsePort(v, port)
	if err != nil {
		return api.Which{}, err
	}
	if strings.Contains(port, "/") {
		if both, all := hashmode.Overlap([]string{port}, v.Ports); !all && len(both) == 0 {
			return api.Which{}, misuse("`earshot status` shows its ports", "service %s has no port %s, so no node serves it", v.Name, port)
		}
	}
	b := v.Spec().Bucket(src, dport)
	slot := v.Map.At(b)
	return api.Which{
		Service: service, Client: client, Bucket: uint32(b),
		Node: slot.Owner, From: append(append([]string{}, slot.FormerOwners...), slot.Fenced...),
	}, nil
}

// Judged is an answer of Which under the verdict of a status.
func Judged(w api.Which, s api.Status) api.Which {
	for _, v := range s.Services {
		if v.Name != w.Service {
			continue
		}
		if bucketsIn(v.Verdict.Unserved).Has(hashmode.Bucket(w.Bucket)) {
			w.Owner = w.Node
			w.Node = ""
			w.Why = v.Verdict.Why
			w.From = []string{}
		} else if v.Verdict.Unserved == "" { // otherwise the reason concerns other clients
			w.Why = v.Verdict.Why
		}
		peerServes := s.Cluster.Survivor != "" && s.Cluster.Trouble != nil && !v.Verdict.Fails()
		if peerServes { // this node's map does not have the claim
			w.Node = s.Cluster.Survivor
			w.From = []string{}
		}
	}
	return w
}

// misuse refuses a request that would be wrong in any state of the cluster.
func misuse(hint, format string, args ...any) error {
	return &api.RemoteError{Message: fmt.Sprintf(format, args...), Hint: hint, Misuse: true}
}

// parseClient reads a client's address, with its port if the hash mode needs that.
func parseClient(v cluster.Service, client string) (netip.AddrPort, error) {
	src, err := netip.ParseAddrPort(client)
	if err != nil {
		addr, err := netip.ParseAddr(strings.Trim(client, "[]"))
		if err != nil {
			return netip.AddrPort{}, misuse("write 192.0.2.7 or 192.0.2.7:4711", "%q is not a client address", client)
		}
		if v.Hash.SourcePort() {
			return netip.AddrPort{}, misuse(fmt.Sprintf("write %s:PORT", client),
				"service %s hashes by %s, which needs the client's port", v.Name, v.Hash)
		}
		src = netip.AddrPortFrom(addr, 0)
	}
	if src.Addr().Unmap().Is4() != v.Address.Addr().Is4() {
		return netip.AddrPort{}, misuse("", "client %s cannot reach service %s, which has the address %s", client, v.Name, v.Address.Addr())
	}
	return src, nil
}

// parsePort reads the service's port, if the hash mode needs it.
func parsePort(v cluster.Service, port string) (uint16, error) {
	if !v.Hash.DestPort() {
		return 0, nil
	}
	if port == "" && len(v.Ports) == 1 && !strings.Contains(v.Ports[0], "-") {
		port = v.Ports[0]
	}
	if port == "" {
		return 0, misuse("name it with --port, as in --port tcp/443", "service %s hashes by %s, which needs the port that the client goes to", v.Name, v.Hash)
	}
	_, number, found := strings.Cut(port, "/")
	if !found {
		number = port
	}
	n, err := strconv.ParseUint(number, 10, 16)
	if err != nil || n == 0 {
		return 0, misuse("write tcp/443", "%q is not a port", port)
	}
	return uint16(n), nil
}
