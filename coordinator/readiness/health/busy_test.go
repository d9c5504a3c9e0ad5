package health

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/internal/sockets"
)

// Each letter is an attempt, ten seconds after the last: "+" in time, "-" refused, "q" a queue that stands,
// "p" one of several, "t" a timeout. In the result, "e" is excused, and "F" has made the check fail.
func TestWhichLateAttemptsAreExcused(t *testing.T) {
	owes, idle := work{held: 4, owed: 4}, work{held: 4}
	for _, tt := range []struct {
		name          string
		work          work
		answers, want string
	}{
		{name: "all workers have a request", work: owes, answers: "+qq+qq+", want: "+ee+ee+"},
		{name: "and never finish it", work: owes, answers: "+qqqq", want: "+eeFF"},
		{name: "downloads have all workers", work: work{held: 4, sending: true}, answers: "+q", want: "+e"},
		{name: "one worker hangs, and the others send", work: work{held: 4, sending: true}, answers: "+p", want: "+F"},
		{name: "a stopped server", answers: "+q+q", want: "+F+F"},
		{name: "a stopped proxy with requests under way", work: work{held: 4, owed: 1, neglected: true}, answers: "+q+q", want: "+F+F"},
		{name: "idle connections have all workers", work: idle, answers: "+q+q", want: "+F+e"},
		{name: "a restart teaches nothing", work: idle, answers: "+q-+q", want: "+FF+F"},
		{name: "a lesson ends", work: idle, answers: "+q" + strings.Repeat("+", 61) + "q", want: "+F" + strings.Repeat("+", 61) + "F"},
		{name: "the check waits in the queue", work: work{crowded: true}, answers: "+ttttt", want: "+eeeee"},
		{name: "a proxy whose backend hangs", work: work{held: 9, owed: 9, answered: true}, answers: "+ttttt", want: "+FFFFF"},
		{name: "one whose backend was overloaded", work: work{held: 9, owed: 9, answered: true}, answers: "+t+TTTTT", want: "+F+eeeee"},
		{name: "until a peer does better", work: work{held: 9, owed: 9, answered: true}, answers: "+t+TTTTt", want: "+F+eeeeF"},
		{name: "an application hangs twice behind its files", work: work{held: 9, owed: 9, answered: true}, answers: "+t+tttt", want: "+F+eeFF"},
		{name: "and then answers nobody", work: owes, answers: "+t+TTTT", want: "+F+eeFF"},
		{name: "a slow page without clients", answers: "+t+t", want: "+F+F"},
	} {
		now, got := time.Unix(0, 0), ""
		var p busyTolerance
		for _, letter := range tt.answers {
			now = now.Add(10 * time.Second)
			raw := map[rune]error{'-': errNoListener, 'q': stalledQueue{}, 'p': stalledQueue{partial: true}, 't': errNoAnswer, 'T': errNoAnswer}[letter]
			peersBusy := func() bool { return letter == 'T' }
			switch excused, answer := p.judge(now, raw, strings.HasSuffix(got, "F"), func() work { return tt.work }, peersBusy); {
			case excused:
				got += "e"
			case answer == nil:
				got += "+"
			default:
				got += "F"
				p.failed(answer)
			}
		}
		assert.Equal(t, tt.want, got, tt.name)
	}
}

func TestWhatAConnectionShowsOfItsServer(t *testing.T) {
	const s = time.Second
	open := func(unread, out uint32, sinceIn, sinceOut time.Duration) sockets.Connection {
		return sockets.Connection{State: sockets.Established, Held: true, Unread: unread, Data: sockets.Data{In: 1, Out: out, SinceIn: sinceIn, SinceOut: sinceOut}}
	}
	left, queued := open(1, 0, 5*s, 5*s), open(0, 0, s, s)
	left.State, queued.Held = sockets.CloseWait, false
	for name, tt := range map[string]struct {
		c    sockets.Connection
		want work
	}{
		"a request":          {open(0, 0, 5*s, 5*s), work{held: 1, owed: 1}},
		"a very old one":     {open(0, 0, 50*s, 50*s), work{}},
		"its client left":    {left, work{held: 1, abandoned: 1}},
		"in the queue":       {queued, work{}},
		"waits for a worker": {open(80, 0, 5*s, 5*s), work{}},
		"idle":               {open(0, 1, 6*s, 5*s), work{held: 1, answered: true}},
		"a download":         {open(0, 9, 60*s, 0), work{held: 1, sending: true, answered: true}},
		"an unread request":  {open(80, 1, s, 5*s), work{neglected: true, answered: true}},
	} {
		var got work
		got.add(tt.c, s)
		assert.Equal(t, tt.want, got, name)
	}
}

func TestAServerWhoseOnlyWorkerHasARequestIsBusy(t *testing.T) {
	ln, err := net.Listen("tcp4", ":0")
	require.NoError(t, err)
	defer ln.Close()
	client := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}} // no address of an interface
	for range 2 {
		conn, err := client.Dial("tcp", fmt.Sprint("127.0.0.1:", portOf(ln.Addr())))
		require.NoError(t, err)
		defer conn.Close()
		_, err = conn.Write([]byte("x"))
		require.NoError(t, err)
	}
	spec := Spec{Kind: kindSocket, Target: fmt.Sprint("tcp/", portOf(ln.Addr())), Timeout: 200 * time.Millisecond}
	assert.Error(t, spec.Try(t.Context()), "a server that accepts nothing passes")
	worker, err := ln.Accept()
	require.NoError(t, err)
	defer worker.Close()
	if _, err := worker.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(longestRequest / 2); ; { // on a busy machine, a probe may end too late
		if err = spec.Try(t.Context()); err == nil || time.Now().After(deadline) {
			break
		}
	}
	assert.NoError(t, err)
	for _, asksRole := range []bool{false, true} { // an excuse is no proof of a primary
		synctest.Test(t, func(t *testing.T) {
			c, _ := newCheck(spec, nil)
			c.probe = func(context.Context) error { return stalledQueue{} }
			c.locate = func() Service { return Service{AsksRole: asksRole} }
			m, _, stop := watched(map[string][]*check{"db": {c}})
			defer stop()
			after(3 * time.Second)
			if got := m.Measure()["db"]; got.Failures > 0 || (got.Passes == 0) != asksRole {
				t.Errorf("asks for the role: %v: %+v", asksRole, got)
			}
		})
	}
}

func TestOnlySocketsOfTheVirtualIPCount(t *testing.T) {
	for _, tt := range []struct{ vip, sockets, want string }{
		{"192.0.2.20", "0.0.0.0 127.0.0.53", "0.0.0.0"},
		{"192.0.2.20", "0.0.0.0 192.0.2.20 192.0.2.11", "192.0.2.20"},
		{"192.0.2.20", "192.168.122.1", "no server listens on udp/53 at 192.0.2.20, only at 192.168.122.1"},
		{"2001:db8::20", "0.0.0.0", "no server listens on udp/53 at 2001:db8::20, only at 0.0.0.0"},
		{"", "192.0.2.11 127.0.0.1", "192.0.2.11"},
	} {
		var all []Listener
		for at := range strings.FieldsSeq(tt.sockets) {
			all = append(all, Listener{Address: netip.AddrPortFrom(netip.MustParseAddr(at), 53)})
		}
		vip, _ := netip.ParseAddr(tt.vip)
		some, err := acceptingSockets(all, port{"udp", 53}, vip)
		got := fmt.Sprint(err)
		if len(some) == 1 {
			got = some[0].Address.Addr().String()
		}
		assert.Equal(t, tt.want, got, "%s at %s", tt.sockets, tt.vip)
	}
}

// The page is too slow for its check, and later the server ends. The socket check finds that.
func TestADeadServerIsToldFromASlowOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		until := func(before, after error) *check {
			return fake(func(context.Context) error {
				if time.Since(began) < time.Minute {
					return before
				}
				return after
			})
		}
		m, _, stop := watched(map[string][]*check{
			"both":  {until(errNoAnswer, errNoAnswer), until(nil, errNoListener)},
			"alone": {until(errors.New("status is 404"), errNoListener)},
		})
		defer stop()
		for _, alive := range []bool{true, false} {
			after(45 * time.Second)
			for name, v := range m.Verdicts() {
				if v.State != Failing || v.Alive != alive || (v.Reason == errNoListener.Error()) == alive {
					t.Errorf("%s after %v: %+v", name, time.Since(began), v)
				}
			}
		}
	})
}
