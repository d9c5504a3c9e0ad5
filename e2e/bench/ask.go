package main

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// roleAsk is the role of the load client. It does little beside sending requests, to leave the
// processor to what is measured. Its task comes on standard input.
const roleAsk = "ask"

// askTask is the task of a load client.
type askTask struct {
	Target    netip.AddrPort
	Sources   []netip.Addr  // one connection at a time from each
	Keepalive bool          // otherwise each request gets a new connection
	Warmup    time.Duration // not counted
	Span      time.Duration // counted
}

// askTimeout is the timeout of a request.
const askTimeout = 3 * time.Second

// answers are the results of a load client.
type answers struct {
	Requests int
	Failed   int
	Error    string // one of the errors, for people
	Span     time.Duration
	P50, P99 time.Duration
	Nodes    map[string]int
	// CPU is the time that the load client took for all Answered requests, counted or not.
	CPU      time.Duration
	Answered int
}

func runAskTask() error {
	var o askTask
	if err := json.NewDecoder(os.Stdin).Decode(&o); err != nil {
		return err
	}
	return json.NewEncoder(os.Stdout).Encode(o.run())
}

func playAsk([]string) int {
	if err := runAskTask(); err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	return 0
}

// run sends requests from all sources at once.
func (o askTask) run() answers {
	request, before := o.request(), ownCPU()
	begin := time.Now().Add(o.Warmup)
	end := begin.Add(o.Span)
	askers := make([]*asker, len(o.Sources))
	var running sync.WaitGroup
	for i, source := range o.Sources {
		a := &asker{askTask: o, source: source, begin: begin, nodes: map[string]int{}, in: bufio.NewReaderSize(nil, 4096)}
		askers[i] = a
		running.Go(func() { a.run(request, end) })
	}
	running.Wait()
	took := ownCPU() - before
	all := o.sum(askers)
	all.CPU = took
	return all
}

func (o askTask) request() []byte {
	return fmt.Appendf(nil, "GET / HTTP/1.1\r\nHost: %s\r\nConnection: %s\r\n\r\n",
		o.Target, map[bool]string{true: "keep-alive", false: "close"}[o.Keepalive])
}

func ownCPU() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_PROCESS_CPUTIME_ID, &t) // every Linux has this clock
	return time.Duration(t.Nano())
}

// sum adds the results of all askers.
func (o askTask) sum(askers []*asker) answers {
	s := answers{Span: o.Span, Nodes: map[string]int{}}
	var all []time.Duration
	for _, a := range askers {
		all = append(all, a.latencies...)
		s.Failed, s.Answered = s.Failed+a.failed, s.Answered+a.answered
		if a.err != nil {
			s.Error = a.err.Error()
		}
		for node, n := range a.nodes {
			s.Nodes[node] += n
		}
	}
	if s.Requests = len(all); s.Requests > 0 {
		slices.Sort(all)
		s.P50, s.P99 = all[len(all)/2], all[len(all)*99/100]
	}
	return s
}

// asker sends one request after the other from one source.
type asker struct {
	askTask
	source    netip.Addr
	begin     time.Time
	conn      net.Conn // nil: not open
	in        *bufio.Reader
	latencies []time.Duration
	failed    int
	answered  int
	err       error
	nodes     map[string]int
}

func (a *asker) run(request []byte, end time.Time) {
	for {
		start := time.Now()
		if start.After(end) {
			break
		}
		node, err := a.once(request, start)
		if err != nil || !a.Keepalive {
			a.hangUp()
		}
		if err == nil {
			a.answered++
		}
		now := time.Now()
		switch {
		case err != nil:
			a.failed++
			a.err = err
		case now.After(a.begin) && now.Before(end):
			a.latencies = append(a.latencies, now.Sub(start))
			a.nodes[node]++
		}
	}
	a.hangUp()
}

func (a *asker) hangUp() {
	if a.conn != nil {
		a.conn.Close()
		a.conn = nil
	}
}

// once makes one request. It opens a connection if there is none.
func (a *asker) once(request []byte, start time.Time) (string, error) {
	if a.conn == nil {
		d := net.Dialer{
			Deadline: start.Add(askTimeout), KeepAlive: -1, Control: bindLate,
			LocalAddr: net.TCPAddrFromAddrPort(netip.AddrPortFrom(a.source, 0)),
		}
		conn, err := d.Dial("tcp", a.Target.String())
		if err != nil {
			return "", err
		}
		a.conn = conn
		a.in.Reset(conn)
	}
	if err := a.conn.SetDeadline(start.Add(askTimeout)); err != nil {
		return "", err
	}
	if _, err := a.conn.Write(request); err != nil {
		return "", err
	}
	return readAnswer(a.in)
}

// bindLate lets the kernel choose the port when it connects. Then a port can be in use towards
// several targets.
func bindLate(_, _ string, conn syscall.RawConn) error {
	var inner error
	err := conn.Control(func(fd uintptr) {
		inner = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_BIND_ADDRESS_NO_PORT, 1)
	})
	return errors.Join(err, inner)
}

// readAnswer reads a complete HTTP answer with status 200, and returns the node that it names.
func readAnswer(in *bufio.Reader) (node string, err error) {
	line, err := in.ReadSlice('\n')
	if err != nil {
		return "", err
	}
	if !bytes.HasPrefix(line, []byte("HTTP/1.1 200 ")) {
		return "", fmt.Errorf("answer: %q", line)
	}
	length := -1
	for {
		if line, err = in.ReadSlice('\n'); err != nil {
			return "", err
		}
		key, value, ok := bytes.Cut(bytes.TrimRight(line, "\r\n"), []byte(": "))
		switch {
		case len(line) <= 2:
			if length < 0 {
				return "", errors.New("answer without a length")
			}
			_, err = in.Discard(length)
			return node, err
		case ok && bytes.EqualFold(key, []byte("Content-Length")):
			if length, err = strconv.Atoi(string(value)); err != nil {
				return "", err
			}
		case ok && bytes.EqualFold(key, []byte("X-Earshot-Node")):
			node = string(value)
		}
	}
}
