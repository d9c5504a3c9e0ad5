package health

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestFailuresThatSuggestMisconfiguredCheck(t *testing.T) {
	const web, backend = "http://127.0.0.1/", "http://127.0.0.1:9000/"
	for name, tt := range map[string]struct {
		url             string
		request, socket error
		asksRole, mute  bool
		alive, suspect  bool
		rejected        bool // although it is not suspect
	}{
		"the server has left loopback":  {url: web, request: syscall.ECONNREFUSED, alive: true, suspect: true},
		"its default site closes":       {url: web, request: errClosed, alive: true, suspect: true},
		"a proxy without a backend":     {url: web, request: errClosed, mute: true, alive: true, rejected: true},
		"it forbids the request":        {url: web, request: rejectedRequest{errors.New("403")}, alive: true, suspect: true},
		"it answers with its own error": {url: web, request: errors.New("502"), alive: true},
		"it does not answer":            {url: web, request: errNoAnswer, alive: true},
		"it is dead":                    {url: web, request: syscall.ECONNREFUSED, socket: errNoListener},
		"its backend is dead":           {url: backend, request: syscall.ECONNREFUSED},
		"a database's proxy closes":     {url: web, request: errClosed, asksRole: true, suspect: true},
	} {
		synctest.Test(t, func(t *testing.T) {
			socket := fake(func(context.Context) error { return tt.socket })
			socket.port = port{"tcp", 80}
			services := checked(map[string][]*check{"web": {fake(func(context.Context) error { return tt.request }), socket}})
			services["web"].specs[0] = Spec{Kind: kindHTTP, Target: tt.url}
			m, _, stop := watched(nil)
			defer stop()
			counts := func() (int64, int64, bool) {
				if tt.mute {
					return -time.Now().Unix(), 0, true
				}
				return time.Now().Unix(), 0, true
			}
			m.Locate(map[string]Service{"web": {AsksRole: tt.asksRole, Counts: counts}})
			m.replace(services)
			after(5 * time.Second)
			assert.False(t, m.Verdicts()["web"].Listens, name+": it has a verdict")
			v, suspect := m.Verdicts()["web"], m.Measure()["web"].Suspect
			if v.State != Failing || v.Alive != tt.alive || suspect != tt.suspect {
				t.Errorf("%s: %+v, %+v", name, v, suspect)
			}
			assert.Equal(t, tt.suspect || tt.rejected, m.Measure()["web"].Rejected, name+": rejected")
			assert.Equal(t, errors.As(tt.request, &rejectedRequest{}), m.Measure()["web"].ErrorPages, name+": error pages")
		})
	}
}

func TestAServerListensBeforeItsFirstVerdict(t *testing.T) {
	for url, listens := range map[string]bool{"http://127.0.0.1/": true, "http://127.0.0.1:9000/": false} {
		synctest.Test(t, func(t *testing.T) {
			request, socket := fake(func(context.Context) error { return errClosed }), fake(func(context.Context) error { return nil })
			request.interval, request.thresholds = 15*time.Second, thresholds{fall: 3, rise: 1}
			socket.port = port{"tcp", 80}
			services := checked(map[string][]*check{"web": {request, socket}})
			services["web"].specs[0] = Spec{Kind: kindHTTP, Target: url}
			m, _, stop := watched(nil)
			defer stop()
			m.replace(services)
			after(5 * time.Second)
			assert.Equal(t, Verdict{Listens: listens}, m.Verdicts()["web"], url)
		})
	}
}

// The check of MariaDB has an interval of 15 s, so its first verdict takes 30 s.
func TestClientsContradictACheckBeforeItsFirstVerdict(t *testing.T) {
	for name, tt := range map[string]struct {
		grace   time.Duration
		suspect bool
	}{"its failures count": {0, true}, "the server has time to start": {time.Minute, false}} {
		synctest.Test(t, func(t *testing.T) {
			request, socket := fake(func(context.Context) error { return errClosed }), fake(func(context.Context) error { return nil })
			request.interval, request.thresholds = 15*time.Second, thresholds{fall: 3, rise: 1, grace: tt.grace}
			socket.port = port{"tcp", 80}
			services := checked(map[string][]*check{"web": {request, socket}})
			services["web"].specs[0] = Spec{Kind: kindHTTP, Target: "http://127.0.0.1/"}
			m, _, stop := watched(nil)
			defer stop()
			m.Locate(map[string]Service{"web": {Counts: func() (int64, int64, bool) { return time.Now().Unix(), 0, true }}})
			m.replace(services)
			after(5 * time.Second)
			assert.False(t, m.Measure()["web"].Suspect, "%s: the server may have started after the first attempt", name)
			after(15 * time.Second)
			assert.Equal(t, Unknown, m.Verdicts()["web"].State, name)
			assert.Equal(t, tt.suspect, m.Measure()["web"].Suspect, name)
			assert.Zero(t, m.Measure()["web"].Failing, name)
			assert.Equal(t, tt.suspect, m.Measure()["web"].Unreached, "%s, and no packet has arrived", name)
		})
	}
}

func TestWhichAnswersOfAWebServerAreRejections(t *testing.T) {
	for status, rejects := range map[int]bool{301: true, 403: true, 404: true, 500: false, 502: false} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
		spec := Spec{Kind: kindHTTP, Target: server.URL}
		c, _ := newCheck(spec, nil)
		if answer := c.probe(t.Context()); answer == nil || isRejection(answer, spec) != rejects {
			t.Errorf("status %d: %v", status, answer)
		}
		server.Close()
	}
}

// Each letter is a second: d has data, e only empty segments, and - nothing.
func TestWhenAServerStopsAnsweringItsClients(t *testing.T) {
	for seconds, answers := range map[string]bool{
		"-eee": false, "-d": true, "-d" + strings.Repeat("-", 100): true, "-d" + strings.Repeat("e----", 20): true,
		"-d" + strings.Repeat("e", 12): false, "-d" + strings.Repeat("eeeeed", 5): true,
	} {
		var c contradiction
		now, sent := time.Now(), int64(0)
		for i, letter := range seconds {
			sent += map[rune]int64{'d': 100, 'e': -8}[letter]
			c.note(now.Add(time.Duration(i)*time.Second), sent, 0)
		}
		assert.Equal(t, answers, c.answers, "%s: it answers", seconds)
	}
}

// Each letter is a second: p has a packet, and - none.
func TestWhenNoPacketReachesAServer(t *testing.T) {
	quiet := strings.Repeat("-", 10)
	for seconds, unreached := range map[string]bool{
		quiet: false, quiet + "-": true, "-p" + quiet: true, "-p" + quiet + "p": false, strings.Repeat("p--------", 5): false,
	} {
		var c contradiction
		now := time.Now()
		for i := range seconds {
			c.note(now.Add(time.Duration(i)*time.Second), 0, int64(strings.Count(seconds[:i+1], "p")))
		}
		assert.Equal(t, unreached, c.unreached, seconds)
	}
}
