package readiness

import (
	"earshot/coordinator/readiness/health"
	"earshot/raftstore/cluster"
)

// StoredChecks are health checks as the cluster stores them.
func StoredChecks(specs []health.Spec) []cluster.Check {
	var all []cluster.Check
	for _, s := range specs {
		all = append(all, cluster.Check{
			Kind: string(s.Kind), Target: s.Target, Method: s.Method, Host: s.Host, Status: s.Status, Expect: s.Expect,
			Address: s.Address, Name: s.Name, Type: s.Type, Transport: s.Transport, Insecure: s.Unproved, Redirects: s.Redirects,
			Interval: s.Interval, Timeout: s.Timeout, Grace: s.Grace, Fall: s.Fall, Rise: s.Rise,
		})
	}
	return all
}

// CheckSpecs is the reverse of StoredChecks.
func CheckSpecs(checks []cluster.Check) []health.Spec {
	var all []health.Spec
	for _, c := range checks {
		all = append(all, health.Spec{
			Kind: health.Kind(c.Kind), Target: c.Target, Method: c.Method, Host: c.Host, Status: c.Status, Expect: c.Expect,
			Address: c.Address, Name: c.Name, Type: c.Type, Transport: c.Transport, Unproved: c.Insecure, Redirects: c.Redirects,
			Interval: c.Interval, Timeout: c.Timeout, Grace: c.Grace, Fall: c.Fall, Rise: c.Rise,
		})
	}
	return all
}
