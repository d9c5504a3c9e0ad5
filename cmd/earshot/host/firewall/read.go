package firewall

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"time"

	"earshot/nft"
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
	ctx, cancel := context.WithTimeoutCause(ctx, readLimit, fmt.Errorf("listing the rules takes over %v", readLimit))
	defer cancel()
	// Earshot's own tables may be too large to list, and close no port.
	others := nft.OthersHaveTables()
	for program, names := range map[string]string{"iptables": "ip_tables_names", "ip6tables": "ip6_tables_names"} {
		if used, _ := os.ReadFile("/proc/net/" + names); len(used) > 0 { // else the program might load modules
			r.tables = append(r.tables, parseIPTables(program+"-legacy", Exec(ctx, program+"-legacy-save"))...)
		}
		if others {
			saved := r.list(ctx, program+"-nft-save")
			r.tables = append(r.tables, parseIPTables(program, saved)...)
		}
	}
	if !others {
		r.unlisted = context.Cause(ctx) // a legacy listing may have used up the time
		return r
	}
	// Any other listing has nft fetch the elements of all sets, which takes seconds beside a long block list.
	l := parseNFT(r.list(ctx, "nft", "--json", "--terse", "list", "ruleset"))
	r.readSets(ctx, l)
	r.addNFT(l)
	return r
}

// Sets are read up to these limits. A rule with any other set may match.
const maxSets, maxElements = 32, 1024

// plainName matches the names that nft cannot take for further commands.
var plainName = regexp.MustCompile(`^[A-Za-z_][\w./-]*$`)

// readSets gives a terse listing the elements of its small sets. It leaves out those that change without a message
// of the kernel.
func (r *Rules) readSets(ctx context.Context, l listing) {
	left := maxSets
	for _, item := range l.Nftables {
		kind, set := "set", item.Set
		if set == nil {
			kind, set = "map", item.Map
		}
		if set == nil || set.Table == "earshot" {
			continue
		}
		fleeting := strings.Contains(text(set.Flags), "timeout") || strings.Contains(text(set.Flags), "dynamic")
		plain := plainName.MatchString(set.Table) && plainName.MatchString(set.Name)
		if fleeting || !plain || left == 0 || !nft.SetIsSmall(set.Family, set.Table, set.Name, maxElements) {
			r.unread = append(r.unread, set.Table+" "+set.Name)
			continue
		}
		left--
		elements := r.list(ctx, "nft", "--json", "list", kind, set.Family, set.Table, set.Name)
		for _, full := range parseNFT(elements).Nftables {
			listed := cmp.Or(full.Set, full.Map)
			switch {
			case listed == nil:
			case len(listed.Elem) > 0:
				set.Elem = listed.Elem
			case !strings.Contains(text(listed.Type), "addr"): // an empty allow-list of hosts is filled when they knock
				set.Elem = []any{}
			}
		}
	}
}

// addNFT adds a listing. It leaves out the chains of iptables, whose own listing tells more.
func (r *Rules) addNFT(l listing) {
	for _, t := range l.tables() {
		for _, known := range r.tables {
			if known.family == t.family && known.name == t.name && (known.program == "iptables" || known.program == "ip6tables") {
				t.entries = slices.DeleteFunc(t.entries, func(e entry) bool { return slices.Contains(builtIn, e.chain) })
			}
		}
		r.tables = append(r.tables, t)
	}
}

// ReadFile has the rules that a file for nft makes. It loads them in a network namespace that nobody else uses.
func ReadFile(ctx context.Context, file string) (r Rules) {
	r.addNFT(parseNFT(output(ctx, syscall.CLONE_NEWNET, "sh", "-c", `nft -f "$0" >/dev/null && nft --json list ruleset`, file)))
	return r
}
