package nft

import (
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"earshot/internal/supervisor"
	"earshot/nft/conn"
	"earshot/nft/frames"
	"earshot/nft/spec"
	"earshot/nft/sysctl"
)

// Probe checks whether this kernel and this node can serve the services. It changes nothing. It
// takes up to half a second, because it asks the network whether another host has an address.
func Probe(services []spec.Service) []spec.Finding {
	p, err := open(slog.New(slog.DiscardHandler), 0, 0)
	if err != nil {
		return append(probePrivilege(), openFinding(err))
	}
	defer p.Close()
	// Each question has a socket, which gets all other questions. An agent watches the addresses that the node has.
	const mostAsked = 10
	present, _ := p.addresses.Present() // an error is a finding, too
	present = slices.DeleteFunc(present, func(a netip.Addr) bool {
		return !slices.ContainsFunc(services, func(s spec.Service) bool { return s.Address == a })
	})
	return p.probe(services, present[min(len(present), mostAsked):], p.probeConntrack)
}

// openFinding says why the plane cannot be opened.
func openFinding(err error) spec.Finding {
	f := spec.Finding{Severity: spec.Fail, What: "connection to the kernel", Err: err}
	switch {
	case errors.Is(err, errors.ErrUnsupported):
		f.What, f.Fix = "nf_tables", sysctl.ModuleHint("a kernel with CONFIG_NF_TABLES", "nf_tables")
	case errors.Is(err, os.ErrPermission):
		f.Fix = "run as root, or give the process CAP_NET_ADMIN and CAP_NET_RAW; in a user namespace, the network namespace must belong to it"
	}
	return f
}

// Probe is the function Probe for an agent that starts, perhaps after a crash, while clients wait. It asks the network
// for no address that the node still has: an earlier agent did, and this agent will watch it. It leaves out conntrack,
// which takes long to list and cannot keep an agent from starting.
func (p *Plane) Probe(services []spec.Service) []spec.Finding {
	present, _ := p.addresses.Present() // an error is a finding, too
	return p.probe(services, present, func() []spec.Finding { return nil })
}

func (p *Plane) probe(services []spec.Service, asked []netip.Addr, conntrack func() []spec.Finding) []spec.Finding {
	services = p.withOwnMACs(p.followUp(services))
	all, err := spec.Addresses(services)
	found := make([][]spec.Finding, len(all))
	var asking sync.WaitGroup // the network takes longest to reply, so it is asked first
	for i, a := range all {
		found[i] = p.addresses.Probe(a)
		failed := slices.ContainsFunc(found[i], func(f spec.Finding) bool { return f.Severity == spec.Fail })
		if !failed && !slices.Contains(asked, a.Addr) {
			asking.Go(func() {
				_ = supervisor.Do("network check", func() { found[i] = append(found[i], frames.ProbeConflict(p.ns, a)) })
			})
		}
	}
	findings := slices.Concat(probePrivilege(), p.tables.Probe(services), conntrack())
	if err != nil {
		findings = append(findings, spec.Finding{Severity: spec.Fail, What: "services", Fix: "give each address one interface and MAC, and each port one service", Err: err})
	}
	for _, s := range services {
		if err := s.Check(); err != nil {
			findings = append(findings, spec.Finding{Service: s.Name, Severity: spec.Fail, What: "definition", Err: err})
		}
	}
	asking.Wait()
	return append(findings, slices.Concat(found...)...)
}

// WhoHas asks the network of an interface at which MAC an address is. It is nil if no host replies.
func WhoHas(iface string, address netip.Addr) (net.HardwareAddr, error) {
	ns, err := conn.CurrentNamespace()
	if err != nil {
		return nil, err
	}
	defer ns.Close()
	return frames.FindMAC(ns, spec.Address{Addr: address, Interface: iface})
}

// probePrivilege checks the capabilities of the process.
func probePrivilege() []spec.Finding {
	hdr := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var data [2]unix.CapUserData
	if err := unix.Capget(&hdr, &data[0]); err != nil {
		return []spec.Finding{{Severity: spec.Fail, What: "capabilities", Err: err}}
	}
	var findings []spec.Finding
	for _, c := range []struct {
		bit  uint
		name string
	}{{unix.CAP_NET_ADMIN, "CAP_NET_ADMIN"}, {unix.CAP_NET_RAW, "CAP_NET_RAW"}} {
		f := spec.Finding{Severity: spec.OK, What: c.name}
		if data[0].Effective&(1<<c.bit) == 0 {
			f.Severity, f.Err = spec.Fail, unix.EPERM
			f.Fix = "run as root, or give the process " + c.name
		}
		findings = append(findings, f)
	}
	return findings
}
