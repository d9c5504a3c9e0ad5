package config

import (
	"cmp"
	"strconv"
	"time"

	"earshot/cmd/earshot/config/typed"
	"earshot/raftstore/cluster"
)

// The default takes about a tenth of a slow core.
const (
	defaultKeepSYNs = 2000
	mostKeepSYNs    = 20_000
)

// keepSYNs is a budget. People also take the key for a switch.
func (v value) keepSYNs() int {
	n, err := typed.Number(v.text())
	if on, noTruth := typed.Truth(v.text()); err != nil && noTruth == nil {
		n, err = map[bool]int{true: defaultKeepSYNs}[on], nil
	}
	if err != nil || n < 0 || n > mostKeepSYNs {
		v.refuse("%q is no number of SYNs a second (use up to %d, or 0 to keep none)", v.text(), mostKeepSYNs)
		return 0
	}
	v.is(strconv.Itoa(n))
	return n
}

func (v value) udpTimeout(d cluster.Definition) time.Duration {
	d.UDPTimeout = v.duration()
	if err := d.CheckUDPTimeout(); err != nil {
		v.refuse("%v", err)
	}
	return d.UDPTimeout
}

// grace is 0 if the file leaves it to the cluster.
func (v value) grace() time.Duration {
	if !v.given() {
		return 0
	}
	return cmp.Or(v.between(0, cluster.MaxGrace), cluster.NoGrace)
}
