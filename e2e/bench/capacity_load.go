package main

import (
	"context"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"earshot/e2e/lab"
)

// A limited server takes requestTime for a request, one at a time, and refuses while mostWaiting wait.
const (
	limitedPort = 8080
	requestTime = 20 * time.Millisecond
	mostWaiting = 20
	offered     = 0.9 // of all servers' capacity
)

// serveLimited works until the listener is closed. It only waits, so eight of them need no eight CPUs.
func serveLimited(l net.Listener) {
	var free time.Time
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		wait := max(time.Until(free), 0)
		if wait > mostWaiting*requestTime {
			conn.Close()
			continue
		}
		free = time.Now().Add(wait + requestTime)
		time.AfterFunc(wait+requestTime, func() {
			_, _ = conn.Write([]byte("ok")) // the client counts
			conn.Close()
		})
	}
}

// An audience has the sums of its clients' shares of the requests.
type audience []float64

// audienceOf makes 2,000 equal clients, or 1,000 by Zipf's law, the largest with 13 %.
func audienceOf(skewed bool) (sums audience) {
	for i, sum := 1.0, 0.0; i <= 1000 || !skewed && i <= 2000; i++ {
		if skewed {
			sum += 1 / i
		} else {
			sum++
		}
		sums = append(sums, sum)
	}
	return sums
}

// goodput is how many servers' worth of requests are answered. They come at random, but alike in each call.
func (a audience) goodput(ctx context.Context, l *lab.Lab, at netip.AddrPort, span time.Duration) figure {
	var answered atomic.Int64
	var requests sync.WaitGroup
	random, began, client := rand.New(rand.NewPCG(1, 1)), time.Now(), l.Clients[0]
	for due := time.Duration(0); due < span && lab.Wait(ctx, due-time.Since(began)) == nil; {
		due += time.Duration(random.ExpFloat64() * float64(requestTime) / offered / float64(len(l.Nodes)))
		i, _ := slices.BinarySearch(a, random.Float64()*a[len(a)-1])
		requests.Go(func() {
			if isAnswered(client, client.Source(i), at) {
				answered.Add(1)
			}
		})
	}
	requests.Wait()
	return figure(float64(answered.Load()) * float64(requestTime) / float64(span))
}

func isAnswered(client *lab.Client, from netip.Addr, at netip.AddrPort) bool {
	var conn net.Conn
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: from.AsSlice()}, Deadline: time.Now().Add(2 * time.Second)}
	if client.Do(func() (err error) { conn, err = d.Dial("tcp", at.String()); return err }) != nil {
		return false
	}
	defer conn.Close()
	_ = conn.SetDeadline(d.Deadline) // the read reports a closed connection
	text, _ := io.ReadAll(conn)
	return string(text) == "ok"
}
