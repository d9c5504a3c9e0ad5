package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// order has all packages, the lowest first. A package imports only those above its own
// line, so that a reader who begins at the top knows all that a package stands on. Packages
// below an internal/ need no line.
func order() []string {
	return strings.Fields(`
		hashmode
		raftstore/cluster
		raftstore/transport
		raftstore
		nft/spec
		nft/sysctl
		nft/conn
		nft/gate
		nft/rules
		nft/conntrack
		nft/queue
		nft/iface
		nft/frames
		nft
		coordinator/subprocess
		coordinator/health
		coordinator/event
		coordinator/hook
		coordinator/netcheck
		coordinator/doctor
		coordinator/plan
		coordinator/protocol
		coordinator/api
		coordinator/metrics
		coordinator/lease
		coordinator/readiness
		coordinator/leader
		coordinator/handoff
		coordinator/survivor
		coordinator/services
		coordinator/status
		coordinator/web
		coordinator
		cmd/earshot/hint
		cmd/earshot/typed
		cmd/earshot/config
		cmd/earshot/importer
		cmd/earshot/render
		cmd/earshot/setup
		cmd/earshot/agent
		cmd/earshot`)
}

// packageFiles lists the folders with Go files below some others, and each one's files. Tests and
// their helpers are left out.
func packageFiles(t *testing.T, tops ...string) map[string][]string {
	t.Helper()
	all := map[string][]string{}
	for _, top := range tops {
		for _, file := range sourceFiles(t, filepath.Join("..", "..", top)) {
			folder := filepath.ToSlash(strings.TrimPrefix(filepath.Dir(file), "../../"))
			if !strings.HasSuffix(folder, "test") && folder != "coordinator/sim" {
				all[folder] = append(all[folder], file)
			}
		}
	}
	return all
}

func TestPackagesStandOnThoseBelow(t *testing.T) {
	floors := order()
	for folder, files := range packageFiles(t, "cmd", "coordinator", "hashmode", "nft", "raftstore") {
		floor := slices.Index(floors, folder)
		if strings.Contains(folder+"/", "/internal/") {
			continue
		}
		if floor < 0 {
			t.Errorf("%s has no place in the order of packages", folder)
			continue
		}
		for _, i := range sourceImports(t, files) {
			own, ours := strings.CutPrefix(i.path, "earshot/")
			if ours && slices.Index(floors, own) >= floor {
				t.Errorf("%s imports %s, which is not below it", i.file, own)
			}
		}
	}
}

// TestDecisionsReadNoClock: every node that applies the same log, or plans from the same
// state, has to come to the same result.
func TestDecisionsReadNoClock(t *testing.T) {
	clock := regexp.MustCompile(`\btime\.(Now|Since|Until|After|NewTimer|NewTicker)\b|\brand\.`)
	decisions := []string{"hashmode", "raftstore/cluster", "coordinator/plan"}
	all := packageFiles(t, decisions...)
	for _, folder := range decisions {
		if len(all[folder]) == 0 {
			t.Errorf("%s has no files", folder)
		}
		for _, file := range all[folder] {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			if found := clock.Find(text); found != nil {
				t.Errorf("%s reads %s", file, found)
			}
		}
	}
}
