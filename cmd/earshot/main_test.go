package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"earshot/cmd/earshot/config"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// TestMain makes this test binary the program earshot of the scripts. Only the kernel and
// the agent are fakes.
func TestMain(m *testing.M) {
	testscript.Main(m, map[string]func(){"earshot": func() {
		a := app{
			stdout: os.Stdout,
			stderr: os.Stderr,
			kernel: fakeKernel(os.Getenv("KERNEL")),
			question: func(string) (string, bool) {
				answer, asked := os.LookupEnv("ANSWER")
				return answer, asked
			},
			runAgent:  func(context.Context, config.Config, *slog.Logger) error { return errors.New("the agent ran") },
			checkBoot: scriptBoot,
			reaches:   func(address string) bool { return address == os.Getenv("REACHED") },
		}
		os.Exit(a.run(context.Background(), os.Args[1:]))
	}})
}

// scriptBoot keeps the scripts from this machine's systemd and firewall. With BOOT it finds that fault.
func scriptBoot(context.Context, config.Config) []spec.Finding {
	if fault := os.Getenv("BOOT"); fault != "" {
		return []spec.Finding{{Severity: spec.Warn, What: fault, Fix: "a command"}}
	}
	return nil
}

// fakeKernel stands in for the kernel. A script chooses its kind: "empty", "used" or "poor".
type fakeKernel string

func (fakeKernel) WhoHas(string, netip.Addr) (net.HardwareAddr, error) { return nil, nil }

func (k fakeKernel) Probe(services []cluster.Definition) []spec.Finding {
	findings := []spec.Finding{{Severity: spec.OK, What: "nf_tables"}}
	for _, s := range services {
		f := spec.Finding{Service: s.Name, Severity: spec.Warn, What: "rp_filter is 1", Fix: "set it to 2"}
		if k == "poor" {
			f = spec.Finding{Service: s.Name, Severity: spec.Fail, What: "interface " + s.Interface, Fix: "name one that exists", Err: spec.ErrNoInterface}
		}
		findings = append(findings, f)
	}
	return findings
}

func (k fakeKernel) Flush() ([]string, error) {
	switch k {
	case "used":
		return []string{"address 192.168.56.20 on eth1", "table inet earshot"}, nil
	case "poor":
		return nil, errors.New("open netlink: operation not permitted")
	}
	return nil, nil
}
