package firewall

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"earshot/nft/spec"
)

// obstacleAt describes what closes a port.
func obstacleAt(r Rules, port string) string {
	q := spec.FirewallQuery{Nodes: packet(port).NotFrom}
	q.Add("web", packet(port).To, "eth0", []string{port})
	for _, o := range r.Obstacles(q) {
		return o.By + map[bool]string{true: " loads"}[o.Loading] + map[bool]string{true: " spares"}[o.SparesOpen] + ": " + o.Cure
	}
	return "open"
}

// nftTable has one chain at a hook, with the policy drop.
func nftTable(name, chain, hook string, rules ...string) []table {
	in := `"family": "inet", "table": "` + name + `", `
	items := []string{
		`{"table": {"family": "inet", "name": "` + name + `"}}`,
		`{"chain": {` + in + `"name": "` + chain + `", "hook": "` + hook + `", "policy": "drop"}}`,
	}
	for _, rule := range rules {
		items = append(items, `{"rule": {`+in+`"chain": "`+chain+`", "expr": [`+rule+`]}}`)
	}
	return parseNFT(`{"nftables": [` + strings.Join(items, ",") + `]}`).tables()
}

func TestAReloadIsToldFromAClosedPortF1(t *testing.T) {
	const established = `{"match": {"op": "in", "left": {"ct": {"key": "state"}}, "right": ["established", "related"]}}, {"accept": null}`
	const userRules = "-A ufw-before-input -j ufw-user-input\n"
	var (
		firewalld = parseNFT(recorded(t, "firewalld.json")).tables()
		guard     = nftTable(firewalldGuard, "filter_input", "input", established)
		ufw       = recorded(t, "ufw.iptables")
		iptables  = func(text string) []table { return parseIPTables("iptables", text) }
	)
	for name, c := range map[string]struct {
		tables     [][]table
		port, want string
	}{
		"firewalld":                  {[][]table{firewalld}, "tcp/9", "firewalld spares: sudo firewall-cmd"},
		"UDP has no connections":     {[][]table{firewalld}, "udp/9", "firewalld: sudo firewall-cmd"},
		"it reloads":                 {[][]table{firewalld, guard}, "tcp/80", "firewalld loads spares: its reload has not ended"},
		"and lacks its zones so far": {[][]table{nftTable("firewalld", "filter_INPUT", "input"), guard}, "tcp/80", "firewalld loads: its reload"},
		"beside a lasting rule":      {[][]table{guard, nftTable("mine", "in", "input")}, "tcp/80", "nftables: sudo nft"},
		"its panic mode":             {[][]table{firewalld, nftTable(firewalldGuard, "raw_prerouting", "prerouting")}, "tcp/80", "firewalld: sudo firewall-cmd --panic-off"},
		"ufw":                        {[][]table{iptables(ufw)}, "tcp/443", "ufw spares: sudo ufw allow"},
		"ufw reloads":                {[][]table{iptables(strings.Replace(ufw, userRules, "", 1))}, "tcp/80", "ufw loads spares: its reload has not ended"},
		"ufw was disabled":           {[][]table{iptables("*filter\n:INPUT DROP\n:ufw-before-input -\nCOMMIT\n")}, "tcp/80", "iptables: sudo"},
		"only SYNs are dropped":      {[][]table{iptables("*filter\n:INPUT ACCEPT\n-A INPUT -p tcp --tcp-flags SYN,ACK SYN -j DROP\nCOMMIT\n")}, "tcp/80", "iptables spares"},
	} {
		var r Rules
		for _, some := range c.tables {
			r.tables = append(r.tables, some...)
		}
		got := obstacleAt(r, c.port)
		assert.True(t, strings.HasPrefix(got, c.want), "%s: %q, want %q", name, got, c.want)
	}
}

func TestTheCatchAllElementMayMatch(t *testing.T) {
	const state, port = `{"ct": {"key": "state"}}`, `{"payload": {"protocol": "tcp", "field": "dport"}}`
	for _, rule := range []string{
		`{"vmap": {"key": ` + state + `, "data": {"set": [["invalid", {"drop": null}], ["*", {"accept": null}]]}}}`,
		`{"vmap": {"key": {"meta": {"key": "l4proto"}}, "data": {"set": [["udp", {"drop": null}], ["*", {"accept": null}]]}}}`,
		`{"vmap": {"key": ` + port + `, "data": {"set": [[23, {"drop": null}], ["*", {"accept": null}]]}}}`,
		`{"match": {"op": "==", "left": ` + state + `, "right": {"set": ["invalid", "*"]}}}, {"accept": null}`,
	} {
		got := obstacleAt(Rules{tables: nftTable("mine", "in", "input", rule)}, "tcp/80")
		assert.Equal(t, "open", got, rule)
	}
}
