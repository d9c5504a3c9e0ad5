package role

import (
	"context"
	"log/slog"
	"reflect"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"earshot/raftstore/cluster"
)

// fakeDisk counts its writes, and refuses the first few. It also keeps the log.
type fakeDisk struct {
	mu      sync.Mutex
	data    string
	refuses int
	writes  int
	log     strings.Builder
}

func (d *fakeDisk) Roles() []byte {
	d.mu.Lock()
	defer d.mu.Unlock()
	return []byte(d.data)
}

func (d *fakeDisk) SetRoles(data []byte) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.writes++
	if d.writes <= d.refuses {
		return syscall.ENOSPC
	}
	d.data = string(data)
	return nil
}

func (d *fakeDisk) warnings() int { return strings.Count(d.log.String(), "level=WARN") }

// start does what a starting agent does.
func (d *fakeDisk) start(t *testing.T) *Memory {
	log := slog.New(slog.NewTextHandler(&d.log, nil))
	m := Recall(d, log)
	go func() { _ = m.Run(t.Context(), d, log) }()
	return m
}

// save changes a record, and gives the disk time.
func save(m *Memory, service string, to Record) {
	m.Change(service, func(r *Record) { *r = to })
	time.Sleep(time.Minute)
	synctest.Wait()
}

// Disks have these bytes, so a field may be added here but never changed.
const recorded = `{"cache":{"claimed_at":9},"db":{"replica_in":5,"trusted":true,"was_replica":true,"start_failed":true,"claimed_at":7,"barred":true}}`

func TestRecordsKeepTheirStoredFormO12(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		records := map[string]Record{"cache": {ClaimedAt: 9}, "db": {ReplicaIn: 5, Trusted: true, WasReplica: true, StartFailed: true, ClaimedAt: 7, Barred: true}}
		for field, value := range reflect.ValueOf(records["db"]).Fields() {
			assert.Equal(t, field.IsExported(), !value.IsZero(), "the recording has "+field.Name)
		}
		assert.Equal(t, records, (&fakeDisk{data: recorded}).start(t).All(), "read")

		d := &fakeDisk{}
		m := d.start(t)
		save(m, "db", records["db"])
		save(m, "cache", records["cache"])
		assert.Equal(t, recorded, d.data, "written")
		assert.Equal(t, 0, d.warnings(), "warnings")
	})
}

func TestOnlyChangesAreWrittenO12(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &fakeDisk{data: recorded}
		m := d.start(t)
		save(m, "db", m.Of("db"))
		save(m, "db", Record{})
		assert.Equal(t, 1, d.writes, "writes")
		assert.Equal(t, `{"cache":{"claimed_at":9}}`, d.data, "without the empty record")
	})
}

func TestAFailedWriteIsRetriedO12(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := &fakeDisk{refuses: 3}
		save(d.start(t), "db", Record{ClaimedAt: 7})
		assert.Equal(t, 4, d.writes, "writes")
		assert.Equal(t, 1, d.warnings(), "warnings")
		assert.Equal(t, Record{ClaimedAt: 7}, d.start(t).Of("db"), "after a restart")
	})
}

func TestUnreadableRecordsCostOnlyAWarningO12(t *testing.T) {
	for _, data := range []string{"\x00\xff", recorded[:30], `[]`, `{"db":{"trusted":true,"claimed_at":"7"}}`} {
		synctest.Test(t, func(t *testing.T) {
			d := &fakeDisk{data: data}
			m := d.start(t)
			assert.Equal(t, 0, len(m.All()), data+": records")
			assert.Equal(t, 1, d.warnings(), data+": warnings")
			save(m, "db", Record{ClaimedAt: 7})
			assert.Equal(t, `{"db":{"claimed_at":7}}`, d.data, "the record that replaces %s", data)
		})
	}
}

func TestAnEndingAgentSavesWhatIsLeftO12(t *testing.T) {
	log := slog.New(slog.DiscardHandler)
	for name, c := range map[string]struct {
		runs            time.Duration
		refuses, writes int
	}{
		"all is saved":                {runs: saveRetry / 2, writes: 1},
		"a change in its last moment": {writes: 1},
		"a retry is due":              {runs: saveRetry / 2, refuses: 1, writes: 2},
		"a retry has worked":          {runs: 2 * saveRetry, refuses: 1, writes: 2},
		"the disk stays full":         {runs: saveRetry / 2, refuses: 9, writes: 2},
	} {
		synctest.Test(t, func(t *testing.T) {
			for range 20 { // select takes the change or the end by chance
				d := &fakeDisk{refuses: c.refuses}
				m := Recall(d, log)
				m.Change("db", func(r *Record) { r.ClaimedAt = 7 })
				ctx, cancel := context.WithTimeout(t.Context(), c.runs)
				assert.NoError(t, m.Run(ctx, d, log), name+": error")
				cancel()
				assert.Equal(t, c.writes, d.writes, name+": writes")
			}
		})
	}
}

func TestOnlyBarsOutlastAHistoryP41(t *testing.T) {
	m := Memory{records: map[string]Record{"earlier": {Barred: true}, "logged": {ReplicaIn: 7}, "free": {ClaimedAt: 7}}}
	lost := &cluster.State{Services: map[string]cluster.Service{
		"earlier": {}, "logged": {Barred: []string{"a"}}, "free": {Barred: []string{"b"}},
	}}
	saved := Recall(&fakeDisk{data: string(m.KeepBars(lost, "a"))}, slog.Default())
	want := map[string]Record{"earlier": {Barred: true}, "logged": {Barred: true}}
	assert.Equal(t, want, saved.All())
	assert.Equal(t, want, m.All())
}
