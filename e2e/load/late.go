package load

import (
	"context"
	"io"
	"net"
	"time"

	"earshot/e2e/lab"
)

const bindEvery = 200 * time.Millisecond

// lateSockets has a UDP socket for each IPv4 address that the machine has, as dnsmasq does with bind-dynamic.
type lateSockets struct {
	port  int
	bound map[string]*net.UDPConn
}

// bind opens the sockets that are missing. An address may have gone meanwhile, and then the next call tries again.
func (s lateSockets) bind() {
	addresses, _ := net.InterfaceAddrs()
	present := map[string]bool{}
	for _, a := range addresses {
		ip := a.(*net.IPNet).IP
		present[ip.String()] = true
		if ip.To4() != nil && s.bound[ip.String()] == nil {
			s.open(ip)
		}
	}
	for address, conn := range s.bound {
		if !present[address] {
			_ = conn.Close()
			delete(s.bound, address)
		}
	}
}

func (s lateSockets) open(at net.IP) {
	conn, err := net.ListenUDP("udp4", &net.UDPAddr{IP: at, Port: s.port})
	if err != nil {
		return
	}
	s.bound[at.String()] = conn
	go func() { _, _ = io.Copy(io.Discard, conn) }() // until it is closed
}

func (s lateSockets) follow(ctx context.Context) {
	for lab.Wait(ctx, bindEvery) == nil {
		s.bind()
	}
}
