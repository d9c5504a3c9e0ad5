package services

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/raftstore/cluster"
)

func TestOnFailOfAFileThatHasNone(t *testing.T) {
	for name, tt := range map[string]struct {
		inFile, have string
		want         string
		differs      bool
	}{
		"a new service":                   {want: "move_udp", differs: true},
		"a new service that drains":       {inFile: "drain", want: "drain", differs: true},
		"stored by an older version":      {have: "drain", want: "drain"},
		"cut was deleted from the file":   {have: "cut", want: "move_udp", differs: true},
		"the file asks for the new value": {inFile: "move_udp", have: "drain", want: "move_udp", differs: true},
	} {
		st := cluster.NewState()
		if tt.have != "" {
			st.Services["web"] = cluster.Service{Name: "web", OnFail: tt.have}
		}
		file := []cluster.Definition{{Name: "web", OnFail: tt.inFile}}
		if got, problems := filled(st, file)[0].OnFail, WarningsOf("", st, File{Services: file}); got != tt.want || (len(problems) > 0) != tt.differs {
			t.Errorf("%s: %q with problems %v, want %q", name, got, problems, tt.want)
		}
	}
}

func TestTheRoleOfAFileThatLacksItsKeys(t *testing.T) {
	const isNew, allActive = "new", "all"
	for name, tt := range map[string]struct {
		stored, implied, want string
		grace                 time.Duration
	}{
		"a new service":                 {stored: isNew, implied: "earshot", want: "earshot", grace: 3 * time.Second},
		"a change to one active node":   {stored: allActive, implied: "database", want: "database", grace: 3 * time.Second},
		"stored without role_by":        {stored: "", implied: "earshot", want: ""},
		"stored with another value":     {stored: "hook", implied: "database", want: "hook"},
		"its check asks for a primary":  {stored: "", implied: "database", want: "database"},
		"such a check was added later":  {stored: "earshot", implied: "database", want: "database"},
		"this node's file has no check": {stored: "database", implied: "earshot", want: "database"},
	} {
		st, d := cluster.NewState(), cluster.Definition{Name: "db", Address: netip.MustParsePrefix("192.0.2.20/24"), Active: cluster.ActiveOne, MAC: "01:00:5e:00:02:14"}.Settled()
		stored := d
		stored.RoleBy = tt.stored
		if tt.stored == allActive {
			stored = cluster.Definition{Name: "db", Grace: cluster.DefaultGrace}
		}
		if tt.stored != isNew {
			st.Services["db"] = cluster.Service{Definition: stored}
		}
		d.RoleBy, d.Implied = tt.implied, []string{"role_by"}
		got := filled(st, []cluster.Definition{d})[0]
		assert.Equal(t, tt.want, got.RoleBy, name)
		assert.Equal(t, tt.grace, got.Grace, name)
		if stored.OneActive() && tt.stored != isNew {
			assert.Empty(t, WarningsOf("", st, File{Services: []cluster.Definition{d}}), name)
		}
	}
}
