package sim

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"time"

	"earshot/coordinator/api"
	"earshot/coordinator/protocol"
)

type handler = http.Handler

// apiPort carries a process' requests to the HTTP handlers of other agents.
type apiPort struct{ *process }

// RoundTrip implements http.RoundTripper.
func (a apiPort) RoundTrip(r *http.Request) (*http.Response, error) {
	if !a.pass() {
		return nil, errGone
	}
	var body []byte
	if r.Body != nil {
		var err error
		if body, err = io.ReadAll(r.Body); err != nil {
			return nil, err
		}
		r.Body.Close()
	}
	sim := a.node.sim
	if r.URL.Path == protocol.PathRenew {
		sim.renewals.Add(1)
	}
	target := sim.at(r.URL.Host)
	if target == nil {
		return nil, errUnreachable
	}
	serve := func(giveUp <-chan struct{}) (*httptest.ResponseRecorder, error) {
		return ask(target, r, body, giveUp)
	}
	if sim.network.doubles() {
		sim.after(sim.random.upTo(2*sim.timing.Lease), func() {
			done := make(chan struct{})
			sim.after(time.Second, func() { close(done) })
			sim.lan.noteContact()
			_, _ = serve(done)
		})
	}
	giveUp := r.Context().Done()
	if err := sim.network.carry(a.node.i, target.i, giveUp); err != nil {
		return nil, err
	}
	got, err := serve(giveUp)
	if err == nil {
		err = sim.network.carry(target.i, a.node.i, giveUp)
	}
	if !a.pass() {
		return nil, errGone
	}
	if err != nil {
		return nil, err
	}
	response := got.Result()
	response.ContentLength, response.Request = int64(got.Body.Len()), r
	return response, nil
}

// ask has the target's handler answer. If the caller gives up, the handler's context ends, as it does
// when a connection breaks.
func ask(target *node, r *http.Request, body []byte, giveUp <-chan struct{}) (*httptest.ResponseRecorder, error) {
	p := target.running()
	if p == nil {
		return nil, errUnreachable
	}
	if err := p.passBy(giveUp); err != nil {
		return nil, err
	}
	p.mu.Lock()
	h := p.api
	p.mu.Unlock()
	if h == nil {
		return nil, errUnreachable
	}
	ctx, cancel := context.WithCancel(context.Background())
	q := &http.Request{
		Method: r.Method, URL: r.URL, Header: r.Header, Host: r.Host, RequestURI: r.URL.RequestURI(),
		Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Body: io.NopCloser(bytes.NewReader(body)), ContentLength: int64(len(body)),
	}
	done := make(chan *httptest.ResponseRecorder, 1)
	go func() {
		defer cancel()
		got := httptest.NewRecorder()
		h.ServeHTTP(got, q.WithContext(ctx))
		p.pass()
		done <- got
	}()
	select {
	case got := <-done:
		if !p.alive() {
			return nil, errUnreachable
		}
		return got, nil
	case <-giveUp:
		cancel()
		return nil, errLate
	case <-p.gone:
		cancel()
		return nil, errUnreachable
	}
}

// controlSocket is the listener for an operator's commands.
type controlSocket struct {
	conns  chan net.Conn
	closed chan struct{}
}

func (s controlSocket) Accept() (net.Conn, error) {
	select {
	case c := <-s.conns:
		return c, nil
	case <-s.closed:
		return nil, net.ErrClosed
	}
}

func (s controlSocket) Close() error   { close(s.closed); return nil } // net/http calls it once
func (s controlSocket) Addr() net.Addr { return &net.UnixAddr{} }

// tell gives a command to the node's agent. Without a request it only asks.
func tell[Answer any](n *node, path string, request any) (answer Answer, _ error) {
	method, body := http.MethodGet, []byte(nil)
	if request != nil {
		method = http.MethodPost
		body, _ = json.Marshal(request)
	}
	r, _ := http.NewRequest(method, "http://agent"+path, bytes.NewReader(body))
	own, other := net.Pipe()
	defer own.Close()
	n.running().control <- other
	if err := r.Write(own); err != nil {
		return answer, err
	}
	reply, err := http.ReadResponse(bufio.NewReader(own), r)
	if err != nil {
		return answer, err
	}
	defer reply.Body.Close()
	if reply.StatusCode != http.StatusOK {
		refusal := &api.RemoteError{}
		return answer, cmp.Or(json.NewDecoder(reply.Body).Decode(refusal), error(refusal))
	}
	err = json.NewDecoder(reply.Body).Decode(&answer)
	return answer, err
}
