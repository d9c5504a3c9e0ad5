package rollback

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/cmd/earshot/agent"
	"earshot/cmd/earshot/migrate/cutover"
	"earshot/cmd/earshot/setup"
	"earshot/coordinator/api"
	"earshot/raftstore/cluster"
)

var (
	ipA, ipB = netip.MustParseAddr("10.0.0.20"), netip.MustParseAddr("10.0.0.30")
	onlyA    = []netip.Addr{ipA}
	oneVIP   = []cluster.Definition{service(ipA)}
	before   = cutover.Shares{Pins: make([]api.MoveRequest, 1)}
)

const (
	forever = time.Hour

	standInA    = "stand in for 10.0.0.20, at most 53s"
	endStandInA = "end the stand-in for 10.0.0.20"
	kill        = "kill --signal=SIGKILL agent"
	resumeAgent = "enable --now --no-block agent"
)

func service(vip netip.Addr) cluster.Definition {
	return cluster.Definition{Address: netip.PrefixFrom(vip, vip.BitLen()), MAC: "03:00:00:00:00:01"}
}

// The files of a machine: as a node, and after it has gone back.
var (
	ofNode = []string{"earshot.yaml", "key", "raft.db"}
	ofNone = []string{"earshot.yaml.old"}
)

// A watchdogCase is one run of the watchdog on a fakeHost, and what it must leave.
type watchdogCase struct {
	name    string
	changes cutover.Changes
	// The fields of the fakeHost.
	failsUntil map[string]time.Duration
	committed  bool
	holderAt   func(time.Duration) holder
	takesAfter time.Duration

	steps, files []string
	err, says    string
	// takes is checked only if it is set.
	takes time.Duration
}

func failing(step string) map[string]time.Duration { return map[string]time.Duration{step: forever} }

func (c watchdogCase) run(t *testing.T) {
	dir := t.TempDir()
	for _, name := range ofNode {
		require.NoError(t, os.WriteFile(filepath.Join(dir, name), nil, 0o600))
	}
	c.changes.Config, c.changes.DataDir, c.changes.Made = filepath.Join(dir, "earshot.yaml"), dir, []string{filepath.Join(dir, "key")}
	c.changes.Advert = 2 * time.Second
	h := &fakeHost{began: time.Now(), failsUntil: c.failsUntil, committed: c.committed, holderAt: c.holderAt, takesAfter: c.takesAfter}
	w := &watchdog{Changes: c.changes, cluster: h, host: h, state: agent.Removal{DataDir: dir}}
	err := w.run(t.Context())
	if (err == nil) != (c.err == "") || err != nil && !strings.Contains(err.Error(), c.err) {
		t.Errorf("error %v, want %q", err, c.err)
	}
	assert.Equal(t, c.steps, h.steps, "steps")
	if took := time.Since(h.began).Truncate(time.Second); c.takes > 0 && took != c.takes {
		t.Errorf("it took %v, want %v", took, c.takes)
	}
	assert.Contains(t, w.report.String(), c.says)
	var files []string
	entries, _ := os.ReadDir(dir)
	for _, e := range entries {
		files = append(files, e.Name())
	}
	assert.Equal(t, slices.Sorted(slices.Values(c.files)), files)
}

func runCases(t *testing.T, runs []watchdogCase) {
	for _, c := range runs {
		t.Run(c.name, func(t *testing.T) { synctest.Test(t, func(t *testing.T) { c.run(t) }) })
	}
}

func always(h holder) func(time.Duration) holder { return func(time.Duration) holder { return h } }

func until(end time.Duration, first, then holder) func(time.Duration) holder {
	return func(age time.Duration) holder {
		if age < end {
			return first
		}
		return then
	}
}

func TestWatchdogCompletesACommittedMigration(t *testing.T) {
	seen := cutover.Changes{Committed: true, Serves: []netip.Addr{ipA, ipB}, Preempted: onlyA}
	steps := []string{"enable agent", "mask keepalived", "unpin served=[10.0.0.20 10.0.0.30] preempted=[10.0.0.20]"}
	unseen := seen
	unseen.Committed = false
	runCases(t, []watchdogCase{
		{name: "the command has seen the commit", changes: seen, steps: steps, files: ofNode},
		{name: "it was killed before", changes: unseen, committed: true, steps: append([]string{"withdraw"}, steps...), files: ofNode, err: cutover.ErrCommitted.Error()},
		{name: "it was killed before, and a step fails", changes: unseen, committed: true, failsUntil: failing("enable"), steps: []string{"withdraw"}, files: ofNode, err: errHost.Error()},
		{name: "no agent at boot, so keepalived stays", changes: seen, failsUntil: failing("enable"), files: ofNode, err: errHost.Error()},
		{name: "no mask", changes: seen, failsUntil: failing("mask"), steps: steps[:1], files: ofNode, err: errHost.Error()},
		{name: "no unpin", changes: seen, failsUntil: failing("unpin"), steps: steps[:2], files: ofNode, err: errHost.Error()},
	})
}

func TestWatchdogUndoesAMigrationOnTheMaster(t *testing.T) {
	stopped := cutover.Changes{Services: oneVIP, Stopped: true, Serves: onlyA}
	crossed := stopped
	crossed.Services = []cluster.Definition{service(ipB), service(ipA)}
	undo := []string{"withdraw", standInA, kill, "flush", "start keepalived"}
	runCases(t, []watchdogCase{
		{name: "keepalived still runs", changes: cutover.Changes{Services: oneVIP}, steps: []string{"withdraw", kill, "flush", "disable agent"}, files: ofNone},
		{name: "keepalived takes the address", changes: stopped, takesAfter: 7 * time.Second, holderAt: always(clusterNodes), takes: 7 * time.Second,
			steps: append(undo, "7s: disable agent", "7s: "+endStandInA), files: ofNone},
		{name: "another keepalived takes it", changes: stopped, takesAfter: forever, holderAt: until(5*time.Second, nobody, otherKeepalived),
			steps: append(undo, "5s: disable agent", "5s: "+endStandInA), files: ofNone},
		{name: "no keepalived takes it", changes: stopped, takesAfter: forever, err: "keepalived has not taken 10.0.0.20",
			steps: append(undo, "38s: disable agent", "38s: "+endStandInA), files: ofNone},
		{name: "the agent holds the kernel for a while", changes: stopped, failsUntil: map[string]time.Duration{"flush": 3 * time.Second},
			steps: []string{"withdraw", standInA, kill, "3s: flush", "3s: start keepalived", "3s: disable agent", "3s: " + endStandInA}, files: ofNone},
		{name: "the rules stay", changes: stopped, failsUntil: failing("flush"), err: errHost.Error(),
			steps: []string{"withdraw", standInA, kill, "15s: start keepalived", "15s: disable agent", "15s: " + endStandInA}, files: ofNone},
		{name: "no stand-in", changes: stopped, failsUntil: failing("stand in"), err: errHost.Error(),
			steps: []string{"withdraw", kill, "flush", "start keepalived", "disable agent"}, files: ofNone},
		{name: "another machine is a master, too", changes: crossed, takes: 8 * time.Second, files: ofNone,
			steps: []string{"withdraw", standInA, kill, "flush", "drop resets of [10.0.0.30]", "start keepalived", "disable agent", endStandInA}},
	})
}

func TestWatchdogGivesTheMasterAHeadStartOnABackup(t *testing.T) {
	stopped := cutover.Changes{Services: oneVIP, Stopped: true}
	undo := func(more ...string) []string { return append([]string{"withdraw", kill, "flush"}, more...) }
	withGap := func(age time.Duration) holder {
		if age == time.Second || age == 2*time.Second {
			return nobody
		}
		return otherKeepalived
	}
	runCases(t, []watchdogCase{
		{name: "the master goes back", changes: stopped, holderAt: withGap, steps: undo("8s: start keepalived", "8s: disable agent"), files: ofNone},
		{name: "the master is dead", changes: stopped, takesAfter: 7 * time.Second, files: ofNone,
			steps: undo(standInA, "start keepalived", "7s: disable agent", "7s: "+endStandInA)},
		{name: "the master is dead, and there is no stand-in", changes: stopped, failsUntil: failing("stand in"), err: errHost.Error(), files: ofNone,
			steps: undo("start keepalived", "disable agent")},
		{name: "the other nodes give up late", changes: stopped, holderAt: until(12*time.Second, clusterNodes, nobody), files: ofNone,
			steps: undo("12s: start keepalived", "12s: disable agent")},
		{name: "the other nodes serve on", changes: stopped, holderAt: always(clusterNodes), err: "other nodes still serve 10.0.0.20", files: ofNone,
			steps: undo("23s: disable agent")},
	})
}

func TestWatchdogRollsBackOrResumes(t *testing.T) {
	first := cutover.Changes{Services: oneVIP, Stopped: true, Serves: onlyA, Rollback: true, IsFirst: true, Before: before}
	waiting, follower, runs := first, first, first
	waiting.Draining = true
	follower.IsFirst, follower.Serves = false, nil
	runs.Stopped = false
	unfit := first
	unfit.IsFinal = true
	handBack := func(more ...string) []string {
		return append([]string{"unmask keepalived", standInA, kill, "flush"}, more...)
	}
	resumed := []string{"disable agent", endStandInA, "stop keepalived", "mask keepalived", resumeAgent}
	runCases(t, []watchdogCase{
		{name: "the command ends while it waits", changes: waiting, steps: []string{"restore 1 pin"}, files: ofNode},
		{name: "it ends during an election", changes: waiting, failsUntil: map[string]time.Duration{"restore": 4 * time.Second},
			steps: []string{"4s: restore 1 pin"}, files: ofNode},
		{name: "it ends without a quorum", changes: waiting, failsUntil: failing("restore"), err: errHost.Error(), takes: agentLimit, files: ofNode},
		{name: "keepalived takes over", changes: first, steps: handBack("start keepalived", "disable agent", endStandInA, "enable keepalived"), files: ofNone},
		{name: "keepalived stays masked", changes: first, failsUntil: failing("unmask"), err: errHost.Error(), steps: []string{"restore 1 pin"}, files: ofNode},
		{name: "keepalived does not start", changes: first, failsUntil: failing("start"), takesAfter: forever, err: errHost.Error(),
			steps: handBack(append(resumed, "restore 1 pin")...), files: ofNode},
		{name: "keepalived takes no address", changes: first, takesAfter: forever, err: "has not taken", files: ofNode,
			steps: handBack("start keepalived", "38s: disable agent", "38s: "+endStandInA, "38s: stop keepalived", "38s: mask keepalived", "38s: "+resumeAgent, "38s: restore 1 pin")},
		{name: "it takes none, and no node was fit", changes: unfit, takesAfter: forever, files: ofNone, says: "has not taken 10.0.0.20",
			steps: handBack("start keepalived", "38s: disable agent", "38s: "+endStandInA, "38s: enable keepalived")},
		{name: "it does not start, and no node was fit", changes: unfit, failsUntil: failing("start"), takesAfter: forever, err: errHost.Error(),
			steps: handBack(append(resumed, "restore 1 pin")...), files: ofNode},
		{name: "neither keepalived nor the agent starts", changes: first, failsUntil: map[string]time.Duration{"start": forever, "enable": forever}, takesAfter: forever,
			err: errHost.Error(), steps: handBack(resumed[:4]...), files: ofNode},
		{name: "a keepalived that ran before runs on", changes: runs, failsUntil: failing("disable"), err: errHost.Error(),
			steps: handBack(endStandInA, resumeAgent, "restore 1 pin"), files: ofNode},
		{name: "a follower's keepalived does not start", changes: follower, holderAt: always(otherKeepalived), failsUntil: failing("start"), err: errHost.Error(),
			steps: []string{"unmask keepalived", kill, "flush", "8s: disable agent", "8s: stop keepalived", "8s: mask keepalived", "8s: " + resumeAgent}, files: ofNode},
		{name: "keepalived would not start at boot", changes: first, failsUntil: failing("enable"), err: errHost.Error(),
			steps: handBack("start keepalived", "disable agent", endStandInA), files: append([]string{setup.LeftMark}, ofNode...)},
		{name: "the machine has no keepalived", changes: cutover.Changes{Rollback: true}, failsUntil: failing("unmask"),
			steps: []string{kill, "flush", "disable agent"}, files: ofNone},
	})
}

func TestKillAgentSparesAnAgentWithAnotherDataDirectory(t *testing.T) {
	h := &fakeHost{began: time.Now()}
	w := &watchdog{host: h, state: agent.Removal{DataDir: filepath.Join(t.TempDir(), "missing")}}
	w.killAgent(t.Context())
	assert.Empty(t, h.steps, "steps")
}

func TestStandInAnnouncesIPv6MoreOften(t *testing.T) {
	const takesAfter = 4 * time.Second
	for vip, every := range map[netip.Addr]time.Duration{ipA: announceIPv4, netip.MustParseAddr("fd00::20"): announceIPv6} {
		synctest.Test(t, func(t *testing.T) {
			h := &fakeHost{began: time.Now(), takesAfter: takesAfter}
			w := &watchdog{Services: []cluster.Definition{service(vip)}, host: h}
			standIns, err := w.standIn([]netip.Addr{vip})
			assert.Equal(t, 1, h.announcements, "%s: announcements before the agent ends", vip)
			require.NoError(t, errors.Join(err, w.startKeepalived(t.Context(), standIns)))
			assert.Equal(t, 1+int(takesAfter/every), h.announcements, "%s: announcements", vip)
			assert.Contains(t, w.report.String(), vip.String()+" is keepalived's again")
		})
	}
}
