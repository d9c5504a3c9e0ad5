package main

import (
	"strings"
	"testing"

	"earshot/cmd/earshot/config"
	"earshot/raftstore/cluster"
)

func TestCheckAsksForAWitnessAndOffersNoSurviveO12(t *testing.T) {
	for _, roleBy := range []string{cluster.RoleByHook, cluster.RoleByDatabase} {
		var cfg config.Config
		cfg.Listen, cfg.Peers = "127.0.0.1:7440", []string{"127.0.0.1:7440", "127.0.0.2:7440"}
		cfg.Services = []cluster.Definition{{Active: cluster.ActiveOne, RoleBy: roleBy, QuorumLoss: cluster.QuorumLossFence}}
		found := voteFinding(cfg, nil)
		if len(found) != 1 || strings.Contains(found[0].What, "survive") || !strings.Contains(found[0].What, "witness") {
			t.Errorf("role_by: %s: %+v", roleBy, found)
		}
	}
}

func TestCheckDoubtsAGuessedRoleByOfADatabase(t *testing.T) {
	d := cluster.Definition{Active: cluster.ActiveOne, RoleBy: cluster.RoleByEarshot, Ports: []string{"tcp/3306"}}
	if f, due := undecidedRole(config.Config{}, d, false); due {
		t.Errorf("role_by is written: %+v", f)
	}
	d.Implied = []string{"role_by"}
	if f, due := undecidedRole(config.Config{}, d, false); !due || !strings.Contains(f.What, "a replica of MySQL") {
		t.Errorf("role_by is guessed: %+v", f)
	}
}
