package cutover

import (
	"context"
	"testing"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/netcheck"
	"earshot/nft/spec"
	"earshot/raftstore/cluster"
)

func TestVerifyPassesOnlyAfterAllTests(t *testing.T) {
	const (
		advert    = 5 * time.Second
		checkTime = 30 * time.Second
		commit    = "web [n1 n2], db []"
	)
	// foreignFrom is when another host answers for an address.
	foreignFrom := time.Hour
	complete := func(ctx context.Context, c Cluster) error {
		began, from := time.Now(), foreignFrom
		foreignFrom = time.Hour
		probe := func([]cluster.Definition) []spec.Finding {
			all := []spec.Finding{{Severity: spec.Warn, Err: spec.ErrAddressInUse}, {Severity: spec.Fail, Err: spec.ErrOwnAddress}}
			if time.Since(began) >= from {
				all = append(all, spec.Finding{Severity: spec.Fail, What: "another host has it", Err: spec.ErrAddressInUse})
			}
			return all
		}
		config := services(web("n1", "n2"), db(), follower())
		if err := c.Verify(ctx, Test{Services: config, Advert: advert, CheckTime: checkTime, Probe: probe}); err != nil {
			return err
		}
		return c.Commit(ctx, config)
	}
	shared := services(web(pending, "n1", "n2"), db(pending, "n1"), follower())
	unfit := func(service, why string) func(*fakeAgent) {
		return func(a *fakeAgent) { a.setShare(service, "n2", api.ShareStatus{Unfit: why}) }
	}
	reporting := func(r netcheck.Report) func(*fakeAgent) {
		return func(a *fakeAgent) { a.examination.Reports = []netcheck.Report{r} }
	}
	withReplica := services(web(pending, "n1", "n2"), db(pending, "n1", "n2"))
	withReplica[1].RoleBy = cluster.RoleByDatabase
	runSteps(t, complete, []stepCase{
		{name: "all pass", services: shared, takes: advert, changes: []string{commit}},
		{name: "a backup fails its check", services: shared, prepare: unfit("web", "502"), err: "n2 cannot serve web: 502", takes: stepLimit + checkTime},
		{name: "a backup's check is slow", services: shared, takes: checkTime, changes: []string{commit},
			prepare: func(a *fakeAgent) {
				unfit("web", cluster.AwaitsCheck)(a)
				a.after(checkTime, func() { unfit("web", "")(a) })
			}},
		{name: "a node is not among a service's nodes", services: shared, takes: advert, changes: []string{commit},
			prepare: func(a *fakeAgent) { unfit("db", "stopped")(a); unfit("db6", "stopped")(a) }},
		{name: "a replica", services: withReplica, prepare: unfit("db", "it is a replica"), takes: advert, changes: []string{commit}},
		{name: "a node has not got the service", services: shared, prepare: unfit("web", cluster.NotInNodes), err: "n2 has not got web", takes: patience},
		{name: "a further keepalived", services: shared, prepare: func(*fakeAgent) { foreignFrom = 0 }, err: "another host has it, too"},
		{name: "a further keepalived that takes over late", services: shared, prepare: func(*fakeAgent) { foreignFrom = advert },
			err: "another host has it, too", takes: advert},
		{name: "the network test fails", services: shared, err: "the test fails on n2: a closed port",
			prepare: reporting(netcheck.Report{Node: "n2", Findings: []netcheck.Finding{{Severity: spec.Fail, What: "a closed port"}}})},
		{name: "the network test warns", services: shared, takes: advert, changes: []string{commit},
			prepare: reporting(netcheck.Report{Node: "n2", Problems: []string{"a slow disk"}})},
		{name: "a node has no report", services: shared, prepare: reporting(netcheck.Report{Node: "n2", Error: "timeout"}), err: "on n2: timeout"},
		{name: "there is no network test", services: shared, prepare: failing("Examine"), err: "test the network"},
		{name: "clients fail", services: shared, err: "not served: a stale MAC", takes: advert + patience,
			prepare: func(a *fakeAgent) {
				a.verdicts["web"] = api.ServiceStatus{Verdict: api.Verdict{Served: api.ServedSome, Why: "a stale MAC"}}
			}},
		{name: "no node has the clients", services: shared, err: "no node has them", takes: advert + patience,
			prepare: func(a *fakeAgent) { a.verdicts["web"] = api.ServiceStatus{Ownerless: "0-15"} }},
		{name: "a backup gives up", services: shared, err: ErrWithdrawn.Error(), takes: time.Second,
			prepare: func(a *fakeAgent) { a.after(time.Second, func() { a.services[0] = web(withdrawn, "n1") }) }},
		{name: "a slow network test has unicast meanwhile", services: shared, prepare: func(a *fakeAgent) { a.examineTakes = 4 * time.Second },
			takes: 8 * time.Second, changes: []string{"web [keepalived n1 n2] unicast", "web [keepalived n1 n2] multicast", commit}},
	})
}

func TestMACModesAreUnicastForTheWholeAddress(t *testing.T) {
	sibling, other := web(), web()
	sibling.Name = "dns"
	other.Name, other.Address = "mail", db().Address
	modes := macModes(services(web(), sibling, other), []string{"dns"})
	if modes["web"] != cluster.MACModeUnicast || modes["dns"] != cluster.MACModeUnicast || modes["mail"] != "multicast" {
		t.Errorf("modes %v", modes)
	}
}
