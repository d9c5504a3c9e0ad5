package transport

import (
	"errors"
	"fmt"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/stretchr/testify/assert"
)

// A fakePeer answers after a time, and notes what the contacts learn. Its answer repeats the call.
type fakePeer struct {
	Network
	takes time.Duration
	err   error
	news  chan string
}

func (p fakePeer) Voted(id string, term uint64) {
	p.news <- fmt.Sprintf("%s voted in %d ", id, term)
}
func (p fakePeer) Broke(id string) { p.news <- id + " broke " }
func (p fakePeer) Silent()         { p.news <- "silent " }

func (p fakePeer) AppendEntries(id raft.ServerID, at raft.ServerAddress, q *raft.AppendEntriesRequest, a *raft.AppendEntriesResponse) error {
	time.Sleep(p.takes)
	a.ID, a.Addr, a.Term = []byte(id), []byte(at), q.Term
	return p.err
}

func TestContactsReportSlowAndFailedCallsP40(t *testing.T) {
	const lease = time.Second
	slow := CallTimeout(lease) / 2
	for name, c := range map[string]struct {
		entries int
		takes   time.Duration
		err     error
		want    string
	}{
		"a heartbeat":      {takes: lease/4 - 1},
		"a late one":       {takes: lease/4 + 1, want: "silent "},
		"a lost one":       {takes: slow + lease, err: io.EOF, want: "silent b broke "},
		"entries are lost": {entries: 1, takes: slow - 1, err: io.EOF, want: "b broke "},
		"a slow disk":      {entries: 1, takes: slow, err: io.EOF},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := fakePeer{takes: c.takes, err: c.err, news: make(chan string, 2)}
			from := NewTransport(p, lease)
			q := &raft.AppendEntriesRequest{Term: 7, Entries: make([]*raft.Log, c.entries)}
			for _, contacts := range []Contacts{nil, p} {
				from.SetContacts(contacts)
				var a raft.AppendEntriesResponse
				err := from.watchedAppend("b", "address", q, &a)
				if !errors.Is(err, c.err) || string(a.ID) != "b" || string(a.Addr) != "address" || a.Term != q.Term {
					t.Errorf("%s: the answer is %+v: %v", name, a, err)
				}
			}
			time.Sleep(lease)
			got := ""
			for len(p.news) > 0 {
				got += <-p.news
			}
			assert.Equal(t, c.want, got, name)
		})
	}
}
