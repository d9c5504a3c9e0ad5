package conntrack

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"earshot/nft/spec"
)

// Totals returns what the kernel counts of all flows anyway.
func (t *Table) Totals() (totals spec.FlowTotals, err error) {
	use, err := t.Use()
	if err != nil {
		return totals, err
	}
	totals.Tracked = use.Count
	err = t.ns.Do(func() (err error) {
		totals.Connections, err = openConnections()
		return err
	})
	if err != nil {
		return totals, fmt.Errorf("read number of TCP connections: %w", err)
	}
	return totals, nil
}

// openConnections reads the number of open TCP connections in the namespace of this thread, for both versions of IP.
func openConnections() (uint32, error) {
	text, err := os.ReadFile("/proc/thread-self/net/snmp")
	if err != nil {
		return 0, err
	}
	var names []string
	for line := range strings.Lines(string(text)) { // a line of names, then a line of values
		fields := strings.Fields(line)
		if len(fields) == 0 || fields[0] != "Tcp:" {
			continue
		}
		if names == nil {
			names = fields
			continue
		}
		if i := slices.Index(names, "CurrEstab"); i > 0 && i < len(fields) {
			n, err := strconv.ParseUint(fields[i], 10, 32)
			return uint32(n), err
		}
	}
	return 0, errors.New("this kernel does not tell it")
}
