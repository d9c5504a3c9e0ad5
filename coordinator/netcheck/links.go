package netcheck

import (
	"fmt"
	"slices"
	"strings"

	"earshot/internal/text/words"
	"earshot/nft/spec"
)

// checkLinks finds nodes that others cannot reach. Such a node may run well until its agent or theirs
// restarts, because a firewall lets old connections live.
func checkLinks(reports []Report) []Finding {
	var findings []Finding
	from := map[Link][]string{}
	var broken []Link
	tried := 0
	for _, r := range reports {
		for _, l := range r.Links {
			tried++
			if l.Error == "" {
				continue
			}
			if from[l] == nil {
				broken = append(broken, l)
			}
			from[l] = append(from[l], r.Node)
		}
	}
	slices.SortStableFunc(broken, func(a, b Link) int { return strings.Compare(a.To, b.To) })
	for _, l := range broken {
		f := Finding{
			Severity: spec.Fail,
			What:     fmt.Sprintf("%s cannot reach %s at %s: %s", words.Names(from[l]), l.To, l.Address, l.Error),
			Mend:     "open TCP port " + l.Address[strings.LastIndexByte(l.Address, ':')+1:] + " on " + l.To + " for all nodes",
			Note:     "a firewall on " + l.To + " or between the nodes, or the machine is off",
		}
		if strings.Contains(l.Error, "refused") {
			f.Mend, f.Note = "systemctl start earshot", "on "+l.To+": its agent does not run"
		}
		if l.Failed {
			f.Severity = spec.Warn
		}
		findings = append(findings, f)
	}
	if tried > 0 && len(broken) == 0 {
		findings = append(findings, Finding{Severity: spec.OK, What: "all nodes reach each other at their TCP port"})
	}
	return findings
}
