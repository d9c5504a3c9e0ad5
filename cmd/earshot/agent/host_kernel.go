package agent

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"

	"earshot/cmd/earshot/hint"
	"earshot/nft"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// HostKernel is this machine's kernel for commands that need no agent.
type HostKernel struct{}

// Probe checks whether the kernel can run the services. It changes nothing.
func (HostKernel) Probe(services []cluster.Definition) []spec.Finding {
	if os.Geteuid() != 0 { // each look would fail for the same reason
		return []spec.Finding{{What: "the kernel", Severity: spec.Fail, Err: fs.ErrPermission, Fix: "this needs root: run it with sudo"}}
	}
	findings := append(nft.Probe(kernelServices(services)), savedRules("/etc/nftables.conf", "/etc/sysconfig/nftables.conf")...)
	var vips []netip.Addr
	for _, d := range services {
		if !slices.Contains(vips, d.Address.Addr()) {
			vips = append(vips, d.Address.Addr())
			findings = append(findings, nft.ProbeRoute(d.Name, d.Address, d.Interface)...)
		}
	}
	return append(findings, nft.ProbeSNAT(vips)...)
}

// WhoHas asks the network of an interface at which MAC an address is. It is nil if no host answers.
func (HostKernel) WhoHas(iface string, address netip.Addr) (net.HardwareAddr, error) {
	return nft.WhoHas(iface, address)
}

// savedRules finds files of a firewall that were saved with Earshot's rules in them.
func savedRules(files ...string) []spec.Finding {
	var findings []spec.Finding
	for _, file := range files {
		rules, err := os.ReadFile(file)
		if err == nil && regexp.MustCompile(`(?m)^\s*table \w+ earshot\b`).Match(rules) {
			findings = append(findings, spec.Finding{
				What:     file + " has Earshot's rules: after a boot this machine does not serve the virtual IPs until its agent runs",
				Severity: spec.Warn, Fix: "delete the tables named earshot from that file; the agent makes them",
			})
		}
	}
	return findings
}

// Flush removes all that Earshot has put into the kernel, and returns what it removed.
func (HostKernel) Flush() ([]string, error) {
	lock, err := lockNamespace()
	if errors.Is(err, errRunning) { // it may have another socket than the command asked
		return nil, hint.Add(fmt.Errorf("%w in this network namespace", errRunning),
			"stop it first: systemctl stop earshot")
	}
	if err != nil {
		return nil, err
	}
	defer lock.Close()
	return nft.Flush(slog.New(slog.NewTextHandler(io.Discard, nil)))
}
