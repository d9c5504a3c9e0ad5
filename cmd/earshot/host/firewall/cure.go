package firewall

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"earshot/hashmode"
	"earshot/internal/text/shell"
)

// zoneChain matches the chain of one of firewalld's zones, with either backend. From 2.5 on, a packet first meets the
// chain for the way from its zone to the host.
var zoneChain = regexp.MustCompile(`^(?:filter_)?IN_(.+?)(?:_to_HOST)?(_pre|_log|_deny|_allow|_post)?$`)

func zoneOf(chain string) string {
	if m := zoneChain.FindStringSubmatch(chain); m != nil && m[2] == "" && !strings.HasPrefix(m[1], "policy_") {
		return m[1]
	}
	return ""
}

func (t table) isUFW() bool {
	_, v4 := t.chains["ufw-user-input"]
	_, v6 := t.chains["ufw6-user-input"]
	return v4 || v6 || t.lacksUserRules("ufw") || t.lacksUserRules("ufw6")
}

func (t table) isFirewalld() bool {
	_, iptables := t.chains["INPUT_direct"]
	return t.name == "firewalld" || t.name == firewalldGuard || iptables
}

// Firewalld reports whether firewalld has made rules.
func (r Rules) Firewalld() bool { return slices.ContainsFunc(r.tables, table.isFirewalld) }

func (b Block) zone() string {
	for _, chain := range b.path {
		if zone := zoneOf(chain); zone != "" && b.table.isFirewalld() {
			return zone
		}
	}
	return ""
}

// By names the firewall.
func (b Block) By() string {
	switch {
	case b.table.isUFW():
		return "ufw"
	case b.table.isFirewalld():
		return "firewalld"
	case b.table.program == "nft":
		return "nftables"
	}
	return b.table.program
}

// Cure is the command that opens some ports.
func (b Block) Cure(p hashmode.Ports) string {
	numbers := strings.TrimPrefix(p.String(), p.Protocol+"/")
	withColon := strings.Replace(numbers, "-", ":", 1)
	switch t, last := b.table, b.path[len(b.path)-1]; {
	case b.loading && t.isUFW():
		return "its reload has not ended: wait, or run `sudo ufw reload` to see what fails"
	case b.loading:
		return "its reload has not ended: wait, or run `sudo firewall-cmd --reload` to see what fails"
	case t.panics():
		return "sudo firewall-cmd --panic-off"
	case t.isUFW() && strings.HasSuffix(last, "-user-input"):
		return "delete the rule that denies it: `sudo ufw status numbered` shows it, and `sudo ufw delete NUMBER` deletes it"
	case t.isUFW():
		return "sudo ufw allow " + withColon + "/" + p.Protocol
	case t.isFirewalld() && strings.HasSuffix(last, "_deny"):
		return "remove the rich rule that denies it: `sudo firewall-cmd --list-all-zones` shows it"
	case t.isFirewalld(): // without --reload, which drops packets for a moment
		add := "--add-port=" + numbers + "/" + p.Protocol
		if zone := b.zone(); zone != "" {
			add = "--zone=" + shell.Quote(zone) + " " + add
		}
		return "sudo firewall-cmd " + add + " && sudo firewall-cmd --permanent " + add
	case t.program == "nft":
		return fmt.Sprintf("sudo nft insert rule %s %s %s %s    # and add it to the file that is loaded at boot",
			t.family, shell.Quote(t.name), shell.Quote(b.path[0]), accepting(p))
	default:
		return fmt.Sprintf("sudo %s -t %s -I %s -p %s --dport %s -j ACCEPT    # and save the rules for the next boot",
			t.program, shell.Quote(t.name), b.path[0], p.Protocol, withColon)
	}
}

// deleteNoTrack says how to find the rule of Rules.untracks.
func (b Block) deleteNoTrack() string {
	t := b.table
	list := fmt.Sprintf("sudo %s -t %s -S", t.program, shell.Quote(t.name))
	if t.program == "nft" {
		list = fmt.Sprintf("sudo nft --handle list table %s %s", t.family, shell.Quote(t.name))
	}
	return fmt.Sprintf("delete that rule from the chain %s, and from the saved rules: `%s` shows it", b.path[0], list)
}

// CureIn says how to open some ports in the file of ReadFile.
func (b Block) CureIn(file string, p hashmode.Ports) string {
	return fmt.Sprintf("in %s, add `%s` to the chain %s of the table %s %s", file, accepting(p), b.path[0], b.table.family, b.table.name)
}

func accepting(p hashmode.Ports) string {
	return strings.Replace(p.String(), "/", " dport ", 1) + " accept"
}
