package load

import (
	"errors"
	"net"
	"net/netip"
	"runtime"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"earshot/e2e/lab"
)

// Each kind of client is answered by the node that it asked, from each source. The capture shows
// the same.
func TestEveryKindIsAnswered(t *testing.T) {
	l := start(t, 2)
	for _, c := range []struct {
		kind  Kind
		port  uint16
		proto Proto
		named bool
	}{
		{kind: HTTP, port: 80, proto: TCP, named: true},
		{kind: UDP, port: 7000, proto: Datagram, named: true},
		{kind: ICMP, proto: Echo},
	} {
		t.Run(string(c.kind), func(t *testing.T) {
			w := watch(t, l)
			records := finish(t, l, plan(l, c.kind, c.port))
			s := records.Summary()
			t.Log(s)
			if s.Requests != 200 || len(s.Failures) > 0 || s.Doubles > 0 || c.named && s.Nodes["n1"] != 200 {
				t.Errorf("summary: %v", s)
			}
			v, err := w.Answers(c.proto)
			if err != nil || v.Asked != 200 || v.Unanswered > 0 || v.Nodes["n1"] != 200 || len(v.Twice)+len(v.Mixed) > 0 {
				t.Errorf("verdict: %+v, %v", v, err)
			}
			sources := map[netip.Addr]int{}
			for _, r := range records {
				sources[r.Client.Addr()]++
				if c.proto == TCP && (r.RTT <= 0 || r.RTT > r.Opened) {
					t.Errorf("the kernel's time of the handshake is %v, and the client's %v", r.RTT, r.Opened)
				}
				if who, ok := w.Answerer(c.proto, r.Client, netip.AddrPortFrom(l.Nodes[0].Port.Addr, c.port)); !ok || who != "n1" {
					t.Errorf("%s answered by %q", r.Client, who)
				}
			}
			if len(sources) != 100 {
				t.Errorf("asked from %d sources", len(sources))
			}
		})
	}
}

func TestConnectTime(t *testing.T) {
	for name, c := range map[string]struct {
		record Record
		want   time.Duration
	}{
		"the client waited for a CPU": {record: Record{RTT: 2, Opened: 50, Latency: 60}, want: 2},
		"the SYN was repeated":        {record: Record{RTT: 2, Opened: 1002, Latency: 1010, Resent: 1}, want: 1002},
		"no connection":               {record: Record{Latency: 5000, Failure: Timeout}, want: 5000},
		"no answer on the connection": {record: Record{RTT: 2, Opened: 3, Latency: 5000, Failure: Timeout}, want: 2},
	} {
		assert.Equal(t, c.want, c.record.Connect(), name)
	}
}

// A slow download lasts as long as it should and is complete.
func TestSlowDownload(t *testing.T) {
	l := start(t, 1)
	p := plan(l, HTTP, 80)
	p.Path, p.Count = "/slow?for=300ms&bytes=100000", 5
	for _, r := range finish(t, l, p) {
		if r.Failure != "" || r.Latency < 300*time.Millisecond || r.Node != "n1" {
			t.Errorf("%+v", r)
		}
	}
}

// A client on an open connection sends requests until it is stopped, and notices when the
// connection breaks.
func TestHeldConnections(t *testing.T) {
	l := start(t, 2)
	p := plan(l, KeepAlive, 80)
	p.Count, p.Interval = 20, 10*time.Millisecond
	run, err := Start(l.Clients[0].Namespace, p)
	require.NoError(t, err)
	require.NoError(t, run.Await(200, 10*time.Second))
	records, err := run.Stop()
	require.NoError(t, err)
	clients := map[netip.AddrPort]int{}
	for _, r := range records {
		clients[r.Client]++
	}
	if s := records.Summary(); len(s.Failures) > 0 || len(clients) != 20 {
		t.Errorf("%v on %d connections", s, len(clients))
	}
}

// hangUp accepts connections on port 81 and resets them.
func hangUp(t *testing.T, ln net.Listener) {
	for {
		conn, err := ln.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			t.Error(err)
			return
		}
		// Wait for the request: a reset before it may look like a refusal.
		_, err = conn.Read(make([]byte, 1))
		assert.NoError(t, err)
		assert.NoError(t, conn.(*net.TCPConn).SetLinger(0))
		conn.Close()
	}
}

// Failures are told apart by errno.
func TestFailuresAreToldApart(t *testing.T) {
	l := start(t, 1)
	ln, err := l.Nodes[0].Listen("tcp", "0.0.0.0:81")
	require.NoError(t, err)
	defer ln.Close()
	go hangUp(t, ln)
	assertAllFail := func(want Failure, p Plan) {
		t.Helper()
		p.Count, p.Timeout = 20, 300*time.Millisecond
		if s := finish(t, l, p).Summary(); s.Requests != 20 || s.Failures[want] != 20 {
			t.Errorf("want %s: %v", want, s)
		}
	}
	assertAllFail(Refused, plan(l, HTTP, 82))
	assertAllFail(Refused, plan(l, UDP, 7001))
	assertAllFail(Reset, plan(l, HTTP, 81))
	notFound := plan(l, HTTP, 80)
	notFound.Path = "/slow"
	assertAllFail(Other, notFound)
	require.NoError(t, l.Sever(l.Clients[0].Port, l.Nodes[0].Port))
	assertAllFail(Timeout, plan(l, HTTP, 80))
	assertAllFail(Timeout, plan(l, UDP, 7000))
	assertAllFail(Timeout, plan(l, ICMP, 0))
}

// Serve fails if the server cannot listen.
func TestServeFailsWhenThePortIsTaken(t *testing.T) {
	l := start(t, 1)
	_, err := Serve(l.Nodes[0].Namespace, Service{HTTP: []string{":80"}})
	assert.Error(t, err, "two servers on one port")
}

// A server goes on when nothing refers to it any more.
func TestServerOutlivesItsReference(t *testing.T) {
	l := start(t, 1)
	for range 3 {
		runtime.GC()
	}
	if s := finish(t, l, plan(l, HTTP, 80)).Summary(); len(s.Failures) > 0 {
		t.Error(s)
	}
}

// Clients on open connections send requests again and again, name their node, and notice a break.
func TestEveryKindThatStaysOpen(t *testing.T) {
	l := lab.Start(t, lab.Options{Nodes: 1, Clients: 1})
	n := l.Nodes[0]
	server, err := Serve(n.Namespace, Service{Name: n.Name, HTTP: []string{":80"}, UDP: []string{":7000"}, Talk: []string{":22"}})
	require.NoError(t, err)
	runs := map[Kind]*Run{}
	for kind, port := range map[Kind]uint16{KeepAlive: 80, WebSocket: 80, Interactive: 22, Download: 22, HalfClosed: 22, Flow: 7000} {
		p := plan(l, kind, port)
		p.Count, p.Interval, p.Bytes, p.Timeout = 10, 10*time.Millisecond, 5000, 2*time.Second
		runs[kind], err = Start(l.Clients[0].Namespace, p)
		require.NoError(t, err)
	}
	for kind, run := range runs {
		require.NoError(t, run.Await(200, 20*time.Second), "%s", kind)
		if s := run.Records().Summary(); len(s.Failures) > 0 || s.Nodes["n1"] != s.Requests || len(run.Records().Moved()) > 0 {
			t.Errorf("%s: %v", kind, s)
		}
	}
	require.NoError(t, server.Close())
	for kind, run := range runs {
		records, err := run.Stop()
		require.NoError(t, err)
		if broken := len(records.Failed()); broken != 10 && kind != Flow || broken < 10 {
			t.Errorf("%s: %d of 10 noticed the break: %v", kind, broken, records.Summary())
		}
	}
}

// An idle connection is used once more at the end.
func TestAnIdleSessionIsAskedALastTime(t *testing.T) {
	l := start(t, 1)
	p := plan(l, KeepAlive, 80)
	p.Count, p.Interval = 5, time.Hour
	run, err := Start(l.Clients[0].Namespace, p)
	require.NoError(t, err)
	require.NoError(t, run.Await(5, 10*time.Second))
	records, err := run.Stop()
	if err != nil || len(records) != 10 || len(records.Failed()) > 0 {
		t.Errorf("%v, %v", records.Summary(), err)
	}
}

func TestNoDatagramJoinsAnOldFlow(t *testing.T) {
	l := start(t, 1)
	p := plan(l, UDP, 7000)
	p.Sources, p.Count = p.Sources[:1], 400 // of random ports, ten would repeat
	flows := map[netip.AddrPort]bool{}
	for _, r := range append(finish(t, l, p), finish(t, l, p)...) {
		flows[r.Client] = true
	}
	if len(flows) != 2*p.Count {
		t.Errorf("%d datagrams in %d flows", 2*p.Count, len(flows))
	}
}
