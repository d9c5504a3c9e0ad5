package fault

import (
	"context"
	"fmt"
	"strings"

	"earshot/e2e/internal/site"
	"earshot/e2e/lab"
)

// DropInput is a firewall that was flushed with the policy drop.
func DropInput() Fault { return InFirewall("policy drop;") }

// DropForeignInput is DropInput, but spares the loopback interface. So health checks pass.
func DropForeignInput() Fault { return InFirewall("policy drop; iif lo accept;") }

// KeepOnlyConnections is a firewall that passes open connections, but none between the agents.
func KeepOnlyConnections() Fault {
	return InFirewall("policy drop; tcp dport 7440 drop; tcp sport 7440 drop; ct state established accept; meta l4proto ipv6-icmp accept;")
}

// ClosePort is a firewall that lacks the service's port.
func ClosePort(ctx context.Context, s *site.Site, nodes ...*lab.Node) (End, error) {
	const rules = "iif lo accept; ct state established accept; tcp dport %[1]d drop; udp dport %[1]d drop;"
	return InFirewall(fmt.Sprintf(rules, s.Port))(ctx, s, nodes...)
}

// ReloadFirewalld has the tables of firewalld in a reload, which pass only open connections.
func ReloadFirewalld() Fault {
	return withRules(`table inet firewalld { chain filter_INPUT { type filter hook input priority 10; }; }
table inet firewalld_policy_drop {
	chain filter_input { type filter hook input priority 9; policy drop; ct state established,related accept; }; }`,
		"delete table inet firewalld_policy_drop")
}

// FlushRuleset loads a file with a list of countries. Until a kernel has it, no agent can write a rule.
func FlushRuleset(networks int) Fault {
	return func(ctx context.Context, _ *site.Site, nodes ...*lab.Node) (End, error) {
		var file strings.Builder
		file.WriteString("flush ruleset\ntable inet countries { set blocked { type ipv4_addr; flags interval; elements = {\n")
		for i := range networks {
			fmt.Fprintf(&file, "%d.%d.%d.0/24,\n", 11+i>>15, byte(i>>7), byte(i<<1))
		}
		file.WriteString("}; }; }")
		return nothingToRepair, site.AtOnce(nodes, func(n *lab.Node) error { return lab.Nft(ctx, n.Namespace, file.String()) })
	}
}

// FlushConntrack makes a kernel forget all flows.
func FlushConntrack() Fault {
	return once(func(_ context.Context, _ *site.Site, n *lab.Node) error { return site.FlushConntrack(n) })
}

// InFirewall gives a node an input chain.
func InFirewall(chain string) Fault {
	return withRules("table inet fault { chain in { type filter hook input priority 0; "+chain+" }; }", "delete table inet fault")
}

func withRules(begin, end string) Fault {
	return onEach(
		func(ctx context.Context, _ *site.Site, n *lab.Node) error { return lab.Nft(ctx, n.Namespace, begin) },
		func(ctx context.Context, _ *site.Site, n *lab.Node) error { return lab.Nft(ctx, n.Namespace, end) })
}
