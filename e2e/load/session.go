package load

import (
	"bufio"
	"context"
	"net"
	"net/netip"
	"time"
)

// A session is an open connection or UDP flow with many requests.
type session interface {
	// ask makes one request.
	ask(r *Record) error
	close()
}

// A pacing decides when a session makes its next request.
type pacing int

const (
	// byInterval makes one request in each of the plan's intervals.
	byInterval pacing = iota
	// byServer waits for data that the server sends by itself.
	byServer
)

// repeat opens a session and makes requests until the generator is stopped, and then one more, to
// notice an idle session that broke. A session ends with its first failure, unless it is lossy.
func (p Plan) repeat(pace pacing, lossy bool, open func(number int, r *Record) (session, error)) client {
	return func(ctx context.Context, number int, source netip.Addr, report func(Record)) {
		r := Record{Start: time.Now(), Client: p.clientAt(source, number)}
		s, err := open(number, &r)
		if err != nil {
			r.finish(err)
			report(r)
			return
		}
		defer s.close()
		tick := time.NewTicker(p.Interval)
		defer tick.Stop()
		for last := false; ; {
			err := s.ask(&r)
			r.finish(err)
			report(r)
			if last || err != nil && !lossy {
				return
			}
			if pace == byServer {
				last = ctx.Err() != nil
			} else {
				select {
				case <-ctx.Done():
					last = true
				case <-tick.C:
				}
			}
			r = Record{Start: time.Now(), Client: r.Client}
		}
	}
}

// httpSession makes one HTTP request after the other.
type httpSession struct {
	plan Plan
	conn net.Conn
	in   *bufio.Reader
}

func (p Plan) openHTTP(_ int, r *Record) (session, error) {
	conn, err := p.connect(r)
	if err != nil {
		return nil, err
	}
	return &httpSession{p, conn, bufio.NewReader(conn)}, nil
}

func (s *httpSession) ask(r *Record) error { return s.plan.exchange(s.conn, s.in, r, "keep-alive") }
func (s *httpSession) close()              { s.conn.Close() }
