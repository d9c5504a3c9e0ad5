package netcheck

import (
	"testing"

	"github.com/stretchr/testify/assert"
)

func TestWhichNodeHasTheWrongHostKeys(t *testing.T) {
	node := func(name, rsa string, since uint64) Report {
		return Report{Node: name, HostKeys: []HostKeys{{Service: "sftp", Port: "22", Keys: map[string]string{"ssh-ed25519": "a", "ssh-rsa": rsa}, Since: since}}}
	}
	for name, c := range map[string]struct {
		reports []Report
		want    []string
	}{
		"equal":            {reports: []Report{node("n1", "x", 1), node("n2", "x", 2)}},
		"the later node":   {reports: []Report{node("n1", "x", 9), node("n2", "y", 2)}, want: []string{"n1"}},
		"the odd one":      {reports: []Report{node("n1", "x", 1), node("n2", "y", 2), node("n3", "y", 3)}, want: []string{"n1"}},
		"a stopped server": {reports: []Report{node("n1", "x", 1), {Node: "n2"}}},
	} {
		var got []string
		for _, f := range OtherHostKeys(c.reports) {
			got = append(got, f.Node)
		}
		assert.Equal(t, c.want, got, name)
	}
}
