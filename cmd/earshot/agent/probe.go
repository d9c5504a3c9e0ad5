package agent

import (
	"errors"
	"net/netip"
	"slices"
	"syscall"

	"earshot/cmd/earshot/config"
	"earshot/cmd/earshot/hint"
	"earshot/coordinator/handoff"
	"earshot/hashmode"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

// kernelServices are services for a probe. No bucket has an owner yet, and the cluster has
// not chosen a seed.
func kernelServices(definitions []cluster.Definition) []spec.Service {
	var services []spec.Service
	for _, d := range definitions {
		hash := hashmode.Spec{Mode: d.Hash, Buckets: d.Buckets, Seed: 1, Prefix: d.Prefix}
		services = append(services, handoff.KernelService(d, hash))
	}
	return services
}

// servedAtStart are the services that the agent probes before it starts. An initial one may have left the
// cluster long ago, and its address may be another host's.
func servedAtStart(cfg config.Config) []cluster.Definition {
	cfg, _ = cfg.ByHand()
	return slices.DeleteFunc(cfg.Services, func(d cluster.Definition) bool { return d.Interface == "" || !d.Allows(cfg.Node) })
}

// startFailure returns the first finding with which an agent cannot start. The agent can
// do without some of the addresses, if it may find them later.
func startFailure(findings []spec.Finding, services []cluster.Definition) (later []spec.Finding, err error) {
	at := map[string]netip.Addr{}
	left := map[netip.Addr]bool{}
	for _, d := range services {
		at[d.Name], left[d.Address.Addr()] = d.Address.Addr(), true
	}
	fatal := slices.DeleteFunc(slices.Clone(findings), func(f spec.Finding) bool {
		if f.Severity != spec.Fail || f.Service == "" || !canPass(f.Err) {
			return false
		}
		delete(left, at[f.Service])
		later = append(later, f)
		return true
	})
	if len(left) == 0 {
		return nil, probeFailure(findings)
	}
	return later, probeFailure(fatal)
}

// canPass reports a fault that may go away. The agent looks again.
func canPass(err error) bool {
	return errors.Is(err, spec.ErrNoInterface) || errors.Is(err, spec.ErrOwnAddress) || errors.Is(err, syscall.ENETDOWN)
}

// probeFailure returns the first failure among findings.
func probeFailure(findings []spec.Finding) error {
	for _, f := range findings {
		if f.Severity == spec.Fail {
			return hint.Add(failure{f}, f.Fix)
		}
	}
	return nil
}

// failure is a finding as an error.
type failure struct{ spec.Finding }

func (f failure) Error() string {
	if f.Service != "" {
		return "service " + f.Service + ": " + f.Text()
	}
	return f.Text()
}

func (f failure) Unwrap() error { return f.Err }
