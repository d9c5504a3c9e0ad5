package servicetext

import (
	"earshot/internal/text/shell"
	"earshot/raftstore/cluster"
)

// AddChecks is the argument of `earshot service set` that adds health checks, as a word for the shell.
func AddChecks(checks []cluster.Check) string {
	list := Values(cluster.Definition{Checks: checks})["check"]
	if len(checks) == 1 {
		list = list[1 : len(list)-1]
	}
	return "check+=" + shell.Quote(list)
}
