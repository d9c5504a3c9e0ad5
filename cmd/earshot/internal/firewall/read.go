package firewall

import (
	"context"
	"encoding/json"
	"os"
	"os/exec"
	"slices"
	"syscall"
	"time"
)

// readLimit is how long a program may take to list rules. firewall-cmd needs 10 s on a small or busy machine.
const readLimit = time.Minute

// Run runs a program, and returns its output. That is empty if it fails or is missing.
type Run func(ctx context.Context, args ...string) string

// Exec is the Run of this machine.
func Exec(ctx context.Context, args ...string) string { return output(ctx, 0, args...) }

func output(ctx context.Context, namespaces uintptr, args ...string) string {
	ctx, cancel := context.WithTimeout(ctx, readLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.SysProcAttr, cmd.WaitDelay = &syscall.SysProcAttr{Cloneflags: namespaces}, time.Second
	out, err := cmd.Output()
	if err != nil {
		return ""
	}
	return string(out)
}

// Read lists the rules of this network namespace. What it cannot list closes no port.
func Read(ctx context.Context) (r Rules) {
	for program, names := range map[string]string{"iptables": "ip_tables_names", "ip6tables": "ip6_tables_names"} {
		if used, _ := os.ReadFile("/proc/net/" + names); len(used) > 0 { // else the program might load modules
			r.tables = append(r.tables, parseIPTables(program+"-legacy", Exec(ctx, program+"-legacy-save"))...)
		}
		r.tables = append(r.tables, parseIPTables(program, Exec(ctx, program+"-nft-save"))...)
	}
	var l listing
	_ = json.Unmarshal([]byte(Exec(ctx, "nft", "--json", "list", "tables")), &l)
	for _, item := range l.Nftables {
		if t := item.Table; t != nil && t.Name != "earshot" && slices.Contains([]string{"ip", "ip6", "inet"}, t.Family) {
			r.addNFT(Exec(ctx, "nft", "--json", "list", "table", t.Family, t.Name))
		}
	}
	return r
}

// addNFT adds a listing. It leaves out the chains of iptables, whose own listing tells more.
func (r *Rules) addNFT(listing string) {
	for _, t := range parseNFT(listing) {
		for _, known := range r.tables {
			if known.family == t.family && known.name == t.name && (known.program == "iptables" || known.program == "ip6tables") {
				t.entries = slices.DeleteFunc(t.entries, func(e entry) bool { return e.chain == "INPUT" || e.chain == "PREROUTING" })
			}
		}
		r.tables = append(r.tables, t)
	}
}

// ReadFile has the rules that a file for nft makes. It loads them in a network namespace that nobody else uses.
func ReadFile(ctx context.Context, file string) (r Rules) {
	r.addNFT(output(ctx, syscall.CLONE_NEWNET, "sh", "-c", `nft -f "$0" >/dev/null && nft --json list ruleset`, file))
	return r
}
