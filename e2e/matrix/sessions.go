package main

import (
	"bufio"
	"context"
	"net"
	"slices"
	"sync"
	"time"

	"earshot/e2e/lab"
)

const (
	// pingEvery is the pace of a busy session.
	pingEvery = time.Second
	// lastAnswerLimit lets a client send its last request five times.
	lastAnswerLimit = 4 * time.Second
)

// sessions has one open connection of each TCP client. Where clients are busy, half of these are, too.
type sessions struct {
	clients *clients
	busy    bool
	readers sync.WaitGroup

	mu  sync.Mutex
	all []*connection
}

type connection struct {
	session
	client int
	socket net.Conn
	waits  bool // for the answer to a ping
}

// renew opens a connection for each client that has none. It is no result if that fails.
func (s *sessions) renew() {
	if s.clients.protocol.isUDP() {
		return
	}
	var opening sync.WaitGroup
	for client := range clientCount {
		if !s.has(func(c *connection) bool { return c.client == client }) {
			opening.Go(func() { s.open(client) })
		}
	}
	opening.Wait()
}

func (s *sessions) open(client int) {
	opened := since(s.clients.zero)
	socket, in, node, err := s.clients.open(client, s.clients.protocol.request)
	if err != nil {
		return
	}
	c := &connection{Node: node, Opened: opened, client: client, socket: socket}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.all = append(s.all, c)
	s.readers.Go(func() { s.read(c, in) })
}

func (s *sessions) read(c *connection, in *bufio.Reader) {
	for err := error(nil); err == nil; {
		_, err = s.clients.protocol.read(in)
		s.mu.Lock()
		c.waits = false
		if err != nil {
			s.end(c, broken)
		}
		s.mu.Unlock()
	}
}

// end keeps the first fate. The caller holds the lock.
func (s *sessions) end(c *connection, fate string) {
	if c.Ended == 0 {
		c.Ended = since(s.clients.zero)
		c.Fate = fate
	}
}

// has reports whether an open connection fits.
func (s *sessions) has(fits func(*connection) bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.all, func(c *connection) bool { return c.Ended == 0 && fits(c) })
}

func (s *sessions) isBusy(c *connection) bool { return s.busy && c.client < clientCount/2 }
func (s *sessions) isIdle(c *connection) bool { return !s.isBusy(c) }

func (s *sessions) ping(fits func(*connection) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.all {
		if c.Ended != 0 || c.waits || !fits(c) {
			continue
		}
		c.waits = true
		if _, err := c.socket.Write(s.clients.protocol.ping); err != nil {
			s.end(c, broken)
		}
	}
}

// keepBusy returns when ctx ends.
func (s *sessions) keepBusy(ctx context.Context) {
	for lab.Wait(ctx, pingEvery) == nil {
		s.ping(s.isBusy)
	}
}

// finish sends a last request on the idle connections. A busy one may wait long for its next retransmission, so its
// silence says nothing.
func (s *sessions) finish(ctx context.Context) (all []session) {
	s.ping(s.isIdle)
	isSilent := func(c *connection) bool { return c.waits && s.isIdle(c) }
	for began := time.Now(); s.has(isSilent) && time.Since(began) < lastAnswerLimit; {
		if lab.Wait(ctx, pollEvery) != nil {
			break
		}
	}
	s.mu.Lock()
	for _, c := range s.all {
		if isSilent(c) {
			s.end(c, silent)
		}
		s.end(c, "")
		all = append(all, c.session)
		c.socket.Close()
	}
	s.mu.Unlock()
	s.readers.Wait()
	return all
}
