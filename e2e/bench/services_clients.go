package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"earshot/e2e/lab"
)

// The services part has its virtual IPs in a network of their own, which is large enough.

const (
	// sampledAddresses is how many virtual IPs the clients try. All namespaces share the kernel's 1,024 neighbour entries.
	sampledAddresses = 40
	// sampledClients reach each of three nodes at nearly every address.
	sampledClients = 8
)

func manyAddress(i int) netip.Addr {
	return netip.AddrFrom4([4]byte{10, 56, byte(1 + i/250), byte(1 + i%250)})
}

// openLargeNetwork puts the nodes and the first client into that network.
func openLargeNetwork(l *lab.Lab) error {
	err := l.Clients[0].AddAddress("10.56.0.1/16")
	for i, n := range l.Nodes {
		err = errors.Join(err, n.AddAddress(fmt.Sprintf("10.56.0.%d/16", 11+i)))
	}
	return err
}

// acceptOnAll gives each node a server that closes its connections.
func acceptOnAll(ctx context.Context, l *lab.Lab, port int) error {
	for _, n := range l.Nodes {
		ln, err := n.Listen("tcp", fmt.Sprint("0.0.0.0:", port))
		if err != nil {
			return err
		}
		context.AfterFunc(ctx, func() { ln.Close() })
		go func() {
			for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
				conn.Close()
			}
		}()
	}
	return nil
}

// awaitClients waits until some clients have each connected to a sample of the first addresses, and to the last one.
func awaitClients(ctx context.Context, c *lab.Client, addresses, port int) error {
	type pair struct{ from, to netip.Addr }
	var left []pair
	for i := addresses - 1; i >= 0; i -= max(addresses/sampledAddresses, 1) {
		for _, from := range c.SourceList(sampledClients) {
			left = append(left, pair{from, manyAddress(i)})
		}
	}
	for len(left) > 0 {
		began := time.Now()
		var trying errgroup.Group
		for i, p := range left {
			trying.Go(func() error {
				return c.Do(func() error {
					dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: p.from.AsSlice()}, Timeout: connectPause}
					if conn, err := dialer.DialContext(ctx, "tcp", netip.AddrPortFrom(p.to, uint16(port)).String()); err == nil {
						left[i] = pair{}
						conn.Close()
					}
					return nil
				})
			})
		}
		if err := trying.Wait(); err != nil {
			return err
		}
		left = slices.DeleteFunc(left, func(p pair) bool { return p == pair{} })
		if err := lab.Wait(ctx, min(time.Duration(len(left))*connectPause, connectPause-time.Since(began))); err != nil {
			return fmt.Errorf("%d connections fail: %w", len(left), err)
		}
	}
	return nil
}

// connectPause is the time between two attempts of a client, and so the precision of the times.
const connectPause = 200 * time.Millisecond
