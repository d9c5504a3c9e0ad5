package transport

import (
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// A watchedPeer answers after a time, and notes what the contacts learn.
type watchedPeer struct {
	Network
	takes time.Duration
	err   error
	news  chan string
}

func (p watchedPeer) Voted(string, uint64) { p.news <- "voted " }
func (p watchedPeer) Broke(string)         { p.news <- "broke " }
func (p watchedPeer) Silent()              { p.news <- "silent " }

func (p watchedPeer) AppendEntries(raft.ServerID, raft.ServerAddress, *raft.AppendEntriesRequest, *raft.AppendEntriesResponse) error {
	time.Sleep(p.takes)
	return p.err
}

func TestWhichCallsEndAnApprovalP40(t *testing.T) {
	const lease = time.Second
	slow := CallTimeout(lease) / 2
	for name, c := range map[string]struct {
		entries int
		takes   time.Duration
		err     error
		want    string
	}{
		"a heartbeat":      {0, lease/4 - 1, nil, ""},
		"a late one":       {0, lease/4 + 1, nil, "silent "},
		"a lost one":       {0, slow + lease, io.EOF, "silent broke "},
		"entries are lost": {1, slow - 1, io.EOF, "broke "},
		"a slow disk":      {1, slow, io.EOF, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := watchedPeer{takes: c.takes, err: c.err, news: make(chan string, 2)}
			from := NewTransport(p, lease)
			q := &raft.AppendEntriesRequest{Entries: make([]*raft.Log, c.entries)}
			_ = from.watchedAppend("b", "b", q, nil) // it works without contacts, too
			from.SetContacts(p)
			err := from.watchedAppend("b", "b", q, nil)
			time.Sleep(lease)
			got := ""
			for len(p.news) > 0 {
				got += <-p.news
			}
			if got != c.want || (err == nil) != (c.err == nil) {
				t.Errorf("%s: %q and %v, want %q", name, got, err, c.want)
			}
		})
	}
}
