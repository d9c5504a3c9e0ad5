package main

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"time"

	"earshot/e2e/lab"
)

const (
	clientCount = 24
	// tick gives the 40 new connections a second that the handshake watch needs for its bound.
	tick = 25 * time.Millisecond
	// lookTime is the time in which each client comes twice.
	lookTime = 2 * clientCount * tick
	// patience is when a client gives up. It has sent its SYN or its datagram up to three times by then.
	patience    = 2500 * time.Millisecond
	resendAfter = time.Second
)

// clients make the attempts of a play, one client after another.
type clients struct {
	host     *lab.Namespace
	sources  []netip.Addr
	protocol protocol
	port     uint16 // tlsPort has TLS
	zero     time.Time

	mu       sync.Mutex
	attempts []attempt
	waiting  map[time.Time]bool // has the start of each attempt that is under way
}

// since is rounded, which keeps the records short.
func since(zero time.Time) time.Duration { return time.Since(zero).Round(time.Millisecond) }

// come makes attempts until ctx ends, and returns when the last one is over.
func (all *clients) come(ctx context.Context) {
	var underWay sync.WaitGroup
	defer underWay.Wait()
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	for turn := 0; ; turn++ {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		began := time.Now()
		all.mu.Lock()
		all.waiting[began] = true
		all.mu.Unlock()
		underWay.Go(func() { all.try(turn%clientCount, began) })
	}
}

func (all *clients) try(client int, began time.Time) {
	socket, _, node, err := all.open(client, all.protocol.request)
	if err == nil {
		socket.Close()
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	delete(all.waiting, began)
	all.attempts = append(all.attempts, attempt{Client: client, At: began.Sub(all.zero).Round(time.Millisecond), Took: since(began), Node: node})
}

// open returns a connection that has got a good answer to its first request.
func (all *clients) open(client int, request []byte) (socket net.Conn, in *bufio.Reader, node string, err error) {
	file, err := all.host.Connect(all.protocol.socket, all.sources[client], netip.AddrPortFrom(virtualIP, all.port))
	if err != nil {
		return nil, nil, "", err
	}
	socket = fileConn{File: file}
	if all.port == tlsPort {
		socket = tls.Client(socket, &tls.Config{InsecureSkipVerify: true, CurvePreferences: []tls.CurveID{tls.X25519}})
	}
	in = bufio.NewReaderSize(socket, 512)
	node, err = all.ask(socket, in, request)
	if err != nil {
		socket.Close()
		return nil, nil, "", err
	}
	return socket, in, node, socket.SetDeadline(time.Time{})
}

// A fileConn is a socket that is still connecting, so that its first request also times the handshake.
type fileConn struct{ *os.File }

func (fileConn) LocalAddr() net.Addr  { return nil }
func (fileConn) RemoteAddr() net.Addr { return nil }

// ask repeats a datagram, as a resolver does. TCP does that by itself.
func (all *clients) ask(socket net.Conn, in *bufio.Reader, request []byte) (string, error) {
	for left := patience; ; left -= resendAfter {
		wait := left
		if all.protocol.isUDP() {
			wait = min(left, resendAfter)
		}
		if err := socket.SetDeadline(time.Now().Add(wait)); err != nil {
			return "", err
		}
		if len(request) > 0 {
			if _, err := socket.Write(request); err != nil {
				return "", err
			}
		}
		node, err := all.protocol.read(in)
		if wait == left || !errors.Is(err, os.ErrDeadlineExceeded) {
			return node, err
		}
	}
}

// awaitResults returns when the attempts are over that have begun so far.
func (all *clients) awaitResults(ctx context.Context) error {
	now := time.Now()
	for all.waitsSince(now) {
		if err := lab.Wait(ctx, pollEvery); err != nil {
			return err
		}
	}
	return nil
}

func (all *clients) waitsSince(latest time.Time) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	for began := range all.waiting {
		if began.Before(latest) {
			return true
		}
	}
	return false
}

func (all *clients) seen() []attempt {
	all.mu.Lock()
	defer all.mu.Unlock()
	return slices.Clone(all.attempts)
}
