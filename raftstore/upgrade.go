package raftstore

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"earshot/raftstore/transport"
)

// This version runs beside the previous release, and beside no older one. So a node asks the running members before its
// first start with this version, and before it joins. Later starts do not ask: an old node that boots must not keep the
// upgraded ones from restarting, and a dead member must not delay each start.

const (
	// PreviousRelease is the oldest release whose agents may run in the cluster.
	PreviousRelease = "0.8.0"
	// upgradedFile is in the data directory. It has PreviousRelease once this version has opened the directory.
	upgradedFile = "upgraded"
	// pathOfPreviousRelease is a request that the previous release was the first to serve. Up to that release, an agent
	// tells its version only to a leader.
	pathOfPreviousRelease = "/v1/resets"
)

// ErrSkipsRelease: an agent of the cluster is too old to run beside this version.
var ErrSkipsRelease = errors.New("this version cannot run beside a release before " + PreviousRelease)

// CheckUpgrade returns ErrSkipsRelease if a member runs a release before the previous one. It writes nothing. Call it
// before Open, and before any change of the kernel.
func CheckUpgrade(ctx context.Context, o Options) (err error) {
	_, noLog := os.Stat(filepath.Join(o.DataDir, "raft.db"))
	if noLog != nil || isUpgraded(o.DataDir) {
		return nil
	}
	if err := o.check(); err != nil {
		return fmt.Errorf("open store: %w", err)
	}
	disk, err := openDisk(o.DataDir, o.Name, newRaftLog(o.Log))
	if err != nil {
		return err
	}
	s := &Store{options: o, log: o.Log, limit: transport.NewLogLimit(o.Log), disk: disk}
	if err := s.listen(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	defer s.client.CloseIdleConnections()
	return s.checkReleases(ctx, s.runningMembers(ctx))
}

func isUpgraded(dir string) bool {
	text, _ := os.ReadFile(filepath.Join(dir, upgradedFile)) // it is missing before an upgrade
	return string(text) == PreviousRelease
}

// noteUpgraded spares the next start CheckUpgrade.
func noteUpgraded(dir string) {
	if !isUpgraded(dir) {
		_ = os.WriteFile(filepath.Join(dir, upgradedFile), []byte(PreviousRelease), 0o600) // on a full disk, the next start asks again
	}
}

// runningMembers asks the other servers of the stored log what they are.
func (s *Store) runningMembers(ctx context.Context) []nodeInfo {
	stored, _ := s.disk.lastServers()
	servers := serversOf(stored)
	answers := make([]nodeInfo, len(servers))
	var group sync.WaitGroup
	for i, server := range servers {
		if server.ID != s.ServerID() {
			group.Go(func() { answers[i], _ = s.askNode(ctx, server.Addr) }) // a member that is down holds nothing back
		}
	}
	group.Wait()
	return slices.DeleteFunc(answers, func(n nodeInfo) bool { return n.ServerID == "" })
}

// checkReleases returns ErrSkipsRelease if one of the nodes runs a release before the previous one.
func (s *Store) checkReleases(ctx context.Context, nodes []nodeInfo) error {
	var old []string
	for _, n := range nodes {
		if n.RunsBeside == "" && s.predatesPreviousRelease(ctx, n.Listen) {
			old = append(old, n.Name)
		}
	}
	if len(old) == 0 {
		return nil
	}
	slices.Sort(old)
	return fmt.Errorf("%w, which runs on %s", ErrSkipsRelease, strings.Join(old, ", "))
}

// predatesPreviousRelease asks with a method that the path does not take, so the request has no effect.
func (s *Store) predatesPreviousRelease(ctx context.Context, address string) bool {
	ctx, cancel := context.WithTimeout(ctx, transport.DialTimeout(s.options.Lease)+transport.CallTimeout(s.options.Lease))
	defer cancel()
	q, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+address+pathOfPreviousRelease, nil)
	if err != nil {
		return false
	}
	a, err := s.client.Do(q)
	if err != nil {
		return false
	}
	defer a.Body.Close()
	return a.StatusCode == http.StatusNotFound
}
