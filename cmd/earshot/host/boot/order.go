package boot

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"earshot/cmd/earshot/host/units"
	"earshot/coordinator/protocol"
	"earshot/internal/text/shell"
	"earshot/internal/text/words"
	"earshot/nft/spec"
)

// orderLimit is how long the agent may take to notice a server, and systemd to reload.
const orderLimit = 5 * time.Second

// order says whether the agent stops before its servers.
func (m machine) order(ctx context.Context, servers []units.Server) (findings []spec.Finding) {
	var o units.Order
	var err error
	waiting, cancel := context.WithTimeout(ctx, orderLimit)
	defer cancel()
	protocol.Await(waiting, 200*time.Millisecond, func() bool {
		o, err = m.Order(ctx, units.Agent, servers)
		return err != nil || len(o.Missing) == 0
	})
	if err != nil {
		return unknown(err)
	}
	if len(o.Done) > 0 {
		names := words.Names(o.Done)
		if i := slices.IndexFunc(servers, func(s units.Server) bool { return len(s.Units) == 0 }); i >= 0 {
			names = fmt.Sprintf("the other services, because the unit of %s is unknown", servers[i].Port())
		}
		findings = append(findings, spec.Finding{Severity: spec.OK, What: "at shutdown the agent stops before " + names})
	}
	if len(o.Missing) > 0 {
		findings = append(findings, spec.Finding{
			Severity: spec.Warn, What: "at shutdown the agent does not stop before " + words.Names(o.Missing) + ", so a reboot fails clients",
			Fix: addToUnit("order.conf", "[Unit]", "After="+strings.Join(o.Missing, " ")),
		})
	}
	for _, name := range o.Later {
		findings = append(findings, spec.Finding{
			Severity: spec.Warn, What: name + " is ordered after the agent, so it stops first and a reboot fails clients",
			Fix: "remove the After= that leads to " + units.Agent + " (`systemctl cat " + shell.Quote(name) + "` shows it), or run `earshot out --wait` before each reboot",
		})
	}
	return findings
}
