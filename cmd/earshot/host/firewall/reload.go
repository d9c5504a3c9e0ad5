package firewall

import "slices"

// ufw and firewalld load their rules in steps, and drop new connections meanwhile. On a busy machine that takes seconds.

// firewalldGuard is the table that firewalld has during a reload, and in its panic mode.
const firewalldGuard = "firewalld_policy_drop"

// isLoading reports whether the firewall that owns a table is in the middle of a reload.
func (r Rules) isLoading(t table) bool {
	reloads := func(guard table) bool { return guard.name == firewalldGuard && !guard.panics() }
	if t.isFirewalld() {
		return slices.ContainsFunc(r.tables, reloads)
	}
	return t.lacksUserRules("ufw") || t.lacksUserRules("ufw6")
}

func (t table) panics() bool {
	return t.name == firewalldGuard && slices.ContainsFunc(t.entries, func(e entry) bool { return e.chain == "raw_prerouting" })
}

// lacksUserRules reports that ufw has made its chains, and has not taken its last step: the jump to the user's rules.
func (t table) lacksUserRules(ufw string) bool {
	_, begun := t.chains[ufw+"-skip-to-policy-input"]
	return begun && !slices.ContainsFunc(t.chains[ufw+"-before-input"], func(r rule) bool { return r.target == ufw+"-user-input" })
}
