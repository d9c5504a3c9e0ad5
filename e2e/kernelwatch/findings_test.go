package kernelwatch

import (
	"encoding/binary"
	"slices"
	"testing"
	"time"

	"github.com/mdlayher/netlink"
	"github.com/stretchr/testify/assert"
	"golang.org/x/sys/unix"
)

// ms is a moment that is known exactly.
func ms(n int) bracket {
	return bracket{Moment(n) * time.Millisecond, Moment(n)*time.Millisecond + time.Millisecond}
}

const web, echo = "web", "echo"

var first = Bucket{web, 7}

// always is a node that has a lease and the bucket from one moment to another.
func always(from, to bracket) *timeline {
	t := newTimeline()
	t.lease(ms(0), bracket{Never, Never})
	t.setOpen(first, from, true)
	t.setOpen(first, to, false)
	return t
}

// I1: an overlap that is certain is found. One that may be a handoff is not.
func TestOverlaps(t *testing.T) {
	for _, c := range []struct {
		name  string
		a, b  *timeline
		found []Interval
	}{
		{name: "handoff", a: always(ms(0), ms(100)), b: always(ms(102), ms(300))},
		{name: "within the brackets", a: always(ms(0), ms(100)), b: always(ms(99), ms(300))},
		{name: "overlap", a: always(ms(0), ms(100)), b: always(ms(90), ms(300)), found: []Interval{{91 * time.Millisecond, 100 * time.Millisecond}}},
	} {
		got := Record{"n1": c.a, "n2": c.b}.Overlaps([]Bucket{first, {echo, 7}})
		var found []Interval
		for _, f := range got {
			found = append(found, f.Interval)
			if f.nodes != "n1 and n2" || f.service != web || f.buckets.String() != "7" {
				t.Errorf("%s: %v", c.name, f)
			}
		}
		if !slices.Equal(found, c.found) {
			t.Errorf("%s: %v, want %v", c.name, got, c.found)
		}
	}
}

// I1, I4: a node without a lease does not accept flows. A lease that lasts 10 ms too long is found.
func TestOverlapsOfLeases(t *testing.T) {
	for end, want := range map[int]int{100: 0, 115: 1} {
		old, heir := newTimeline(), always(ms(102), ms(400))
		old.setOpen(first, ms(0), true)
		old.lease(ms(0), ms(60))
		old.lease(ms(50), ms(end)) // renewed
		assert.Len(t, (Record{"n1": old, "n2": heir}).Overlaps([]Bucket{first}), want, "lease until %d", end)
	}
}

// I2: a time without any node is found unless it is excused.
func TestGaps(t *testing.T) {
	r := Record{"n1": always(ms(0), ms(100)), "n2": always(ms(500), ms(900))}
	within := Interval{10 * time.Millisecond, 800 * time.Millisecond}
	got := r.Gaps([]Bucket{first}, within, nil, 0)
	if len(got) != 1 || got[0].Interval != (Interval{101 * time.Millisecond, 500 * time.Millisecond}) {
		t.Errorf("%v", got)
	}
	assert.Len(t, Longer(got, 300*time.Millisecond), 1)
	if got := r.Gaps([]Bucket{first}, within, []Interval{{90 * time.Millisecond, 450 * time.Millisecond}}, 0); Longest(got) != 50*time.Millisecond {
		t.Errorf("%v", got)
	}
	if got := r.Gaps([]Bucket{{web, 8}}, within, nil, 0); Longest(got) != within.Length() {
		t.Errorf("a bucket that no node ever had: %v", got)
	}
	taker := always(ms(300), ms(900))
	taker.open = map[Bucket][]span{}
	taker.setTakingOver(first, ms(300), true)
	taker.setTakingOver(first, ms(500), false)
	r["n3"] = taker
	for most, want := range map[time.Duration]time.Duration{250 * time.Millisecond: 199 * time.Millisecond, 150 * time.Millisecond: 399 * time.Millisecond} {
		if got := r.Gaps([]Bucket{first}, within, nil, most); Longest(got) != want {
			t.Errorf("with a take of 200 ms where %v are allowed: %v", most, got)
		}
	}
}

// lease is how package nft installs a lease.
func lease(slot int, length time.Duration) [][]change {
	key := binary.BigEndian.AppendUint16(nil, etherIP4)
	other := 1 - slot
	return [][]change{
		{{set: leaseSet(slot), all: true}, {set: leaseSet(slot), add: true, key: key, timeout: length}},
		{{set: selectedSet(other), key: key}, {set: leaseSet(other), key: key}, {set: selectedSet(slot), add: true, key: key}},
	}
}

// The sets follow the lease through both slots, its end, and the loss of the table.
func TestKernelSets(t *testing.T) {
	s := newKernelSets(4 * time.Millisecond)
	bucket := binary.NativeEndian.AppendUint32(nil, 7)
	s.apply([]change{{set: "web_states", add: true, key: bucket, state: stateInherit}, {set: "web_own", key: bucket}}, ms(5))
	for i, at := range []int{10, 60, 110} {
		for _, transaction := range lease(i%2, 100*time.Millisecond) {
			s.apply(transaction, ms(at))
		}
	}
	// The bucket only gets another state: no gap.
	s.apply([]change{{set: "web_states", key: bucket, state: stateInherit}, {set: "web_states", add: true, key: bucket, state: stateOwn}}, ms(120))
	open := s.openTimes(first, certain)
	if len(open) != 1 || open[0] != (Interval{11 * time.Millisecond, 204 * time.Millisecond}) {
		t.Errorf("open %v", open)
	}
	if may := s.openTimes(first, possible); len(may) != 1 || may[0].To != 215*time.Millisecond {
		t.Errorf("possibly open %v", may)
	}
	s.apply([]change{{}}, ms(150))
	if open := s.openTimes(first, certain); len(open) != 1 || open[0].To != 150*time.Millisecond {
		t.Errorf("open after the loss of the table: %v", open)
	}
}

// The kernel does not tell when packets renew a lease, so it is looked at.
func TestRenewedLeases(t *testing.T) {
	s := newKernelSets(4 * time.Millisecond)
	for _, look := range []struct{ at, left int }{
		{at: 5, left: 0},
		{at: 10, left: 100},
		{at: 15, left: 95},
		{at: 60, left: 100},
		{at: 65, left: 95},
		{at: 170, left: 0},
		{at: 175, left: 50},
		{at: 180, left: 0},
	} {
		s.seeLease(ms(look.at), time.Duration(look.left)*time.Millisecond)
	}
	if got := certain(s.leases); len(got) != 1 || got[0] != (Interval{11 * time.Millisecond, 156 * time.Millisecond}) {
		t.Errorf("leases %v", got)
	}
	if got := possible(s.leases); len(got) != 2 || got[0].From != 5*time.Millisecond || got[1].To != 181*time.Millisecond {
		t.Errorf("possible leases %v", got)
	}
}

// attribute is a netlink attribute.
func attribute(kind uint16, data []byte) []byte {
	b, err := netlink.MarshalAttributes([]netlink.Attribute{{Type: kind, Data: data}})
	if err != nil {
		panic(err)
	}
	return b
}

// notification is what the kernel sends about an element with a timeout.
func notification(table string) []byte {
	key := attribute(unix.NFTA_SET_ELEM_KEY, attribute(unix.NFTA_DATA_VALUE, []byte{8, 0}))
	timeout := attribute(unix.NFTA_SET_ELEM_TIMEOUT, binary.BigEndian.AppendUint64(nil, 250))
	element := attribute(unix.NFTA_LIST_ELEM, append(key, timeout...))
	return slices.Concat([]byte{unix.NFPROTO_INET, 0, 0, 0},
		attribute(unix.NFTA_SET_ELEM_LIST_TABLE, append([]byte(table), 0)),
		attribute(unix.NFTA_SET_ELEM_LIST_SET, []byte("lease_a\x00")),
		attribute(unix.NFTA_SET_ELEM_LIST_ELEMENTS, element))
}

// Only notifications about Earshot's table are read.
func TestParse(t *testing.T) {
	header := netlink.HeaderType(unix.NFNL_SUBSYS_NFTABLES<<8 | unix.NFT_MSG_NEWSETELEM)
	for table, want := range map[string]int{tableName: 1, "other": 0} {
		got, end, err := parse(header, notification(table))
		if err != nil || end || len(got) != want {
			t.Fatalf("%s: %v, %v, %v", table, got, end, err)
		}
		if want == 1 && (got[0].set != "lease_a" || !got[0].add || string(got[0].key) != "\x08\x00" || got[0].timeout != 250*time.Millisecond) {
			t.Errorf("%+v", got[0])
		}
	}
	if _, end, err := parse(header&0xff00|unix.NFT_MSG_NEWGEN, []byte{0, 0, 0, 0}); !end || err != nil {
		t.Errorf("end of a transaction: %v, %v", end, err)
	}
}
