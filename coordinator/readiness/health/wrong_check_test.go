package health

import (
	"context"
	"errors"
	"net/http"
	"net/http/httptest"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"codeberg.org/miekg/dns"
	"github.com/stretchr/testify/assert"
)

func TestHowAServerFailsC1C2(t *testing.T) {
	const web, backend = "http://127.0.0.1/", "http://127.0.0.1:9000/"
	for name, tt := range map[string]struct {
		url             string
		request, socket error
		asksRole        bool
		alive, suspect  bool
		silent, closing int
	}{
		"the server has left loopback":  {url: web, request: syscall.ECONNREFUSED, alive: true, suspect: true},
		"a proxy without a backend":     {url: web, request: errClosed, alive: true, closing: 1},
		"it resets the connection":      {url: web, request: syscall.ECONNRESET, alive: true, closing: 1},
		"it forbids the request":        {url: web, request: rejection{errors.New("403")}, alive: true, suspect: true},
		"so does its backend":           {url: backend, request: rejection{errors.New("403")}, alive: true, suspect: true},
		"it answers with its own error": {url: web, request: errors.New("502"), alive: true},
		"it does not answer":            {url: web, request: errNoAnswer, alive: true},
		"it is dead":                    {url: web, request: syscall.ECONNREFUSED, socket: errNoListener, silent: 1},
		"its backend is dead":           {url: backend, request: syscall.ECONNREFUSED, alive: true, silent: 1},
		"both are":                      {url: backend, request: syscall.ECONNREFUSED, socket: errNoListener, silent: 2},
		"a database's proxy closes":     {url: web, request: errClosed, asksRole: true, closing: 1},
	} {
		synctest.Test(t, func(t *testing.T) {
			socket := fake(func(context.Context) error { return tt.socket })
			socket.port = port{"tcp", 80}
			services := checked(map[string][]*check{"web": {fake(func(context.Context) error { return tt.request }), socket}})
			services["web"].specs[0] = Spec{Kind: kindHTTP, Target: tt.url}
			m, _, stop := watched(nil)
			defer stop()
			m.Locate(map[string]Service{"web": {AsksRole: tt.asksRole}})
			m.replace(services)
			after(5 * time.Second)
			v, got := m.Verdicts()["web"], m.Measure()["web"]
			assert.False(t, v.Listens, name+": it has a verdict")
			assert.Equal(t, []any{Failing, tt.alive, tt.suspect, tt.silent, tt.closing}, []any{v.State, v.Alive, got.Suspect, got.Silent, got.Closing}, name)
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

func TestWhichAnswersOfAWebServerAreRejections(t *testing.T) {
	for status, rejects := range map[int]bool{301: true, 403: true, 404: true, 500: false, 502: false} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }))
		spec := Spec{Kind: kindHTTP, Target: server.URL}
		c, _ := newCheck(spec, nil)
		if answer := c.probe(t.Context()); answer == nil || errors.As(answer, &rejection{}) != rejects {
			t.Errorf("status %d: %v", status, answer)
		}
		server.Close()
	}
}

func TestOnlyREFUSEDIsARejectionOfDNS(t *testing.T) {
	for code, rejects := range map[uint16]bool{dns.RcodeRefused: true, dns.RcodeServerFailure: false, dns.RcodeNameError: false} {
		answer := dnsQuery{}.judge(&dns.Msg{Rcode: code})
		assert.Equal(t, rejects, errors.As(answer, &rejection{}), "%v", answer)
	}
}
