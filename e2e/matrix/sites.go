package main

import (
	"bufio"
	"time"

	"golang.org/x/sys/unix"

	"earshot/e2e/load"
)

// A service is a kind of service.
type service struct {
	name string
	// keys are those of `earshot init`. The fields below tell the judge what they mean.
	keys      []string
	oneActive bool
	unicast   bool
	grace     time.Duration
	// fenced: it is not served without a quorum. With `survive`, that holds for three nodes only.
	fenced, fencedOfThree bool
	// onRole: the nodes have that hook. It only notifies, unless byHook is set.
	onRole, byHook bool
}

const defaultGrace, activeGrace = 6 * time.Second, 3 * time.Second

// services name each key whose default differs in the latest release, so that both builds play the same site.
var services = []service{
	{name: "multicast", grace: defaultGrace},
	{name: "unicast", keys: []string{"mac_mode=unicast"}, unicast: true, grace: defaultGrace},
	{name: "one", keys: []string{"active=one", "role_by=earshot", "grace=0s", "quorum_loss=fence"}, oneActive: true, fenced: true},
	{
		name: "one-grace", keys: []string{"active=one", "role_by=earshot", "grace=3s", "quorum_loss=survive"},
		oneActive: true, grace: activeGrace, fencedOfThree: true, onRole: true,
	},
	{
		name: "one-hook", keys: []string{"active=one", "role_by=hook", "grace=3s"},
		oneActive: true, grace: activeGrace, fenced: true, onRole: true, byHook: true,
	},
}

// A protocol is what the clients speak. init chooses the health checks by its port.
type protocol struct {
	name    string
	socket  int
	port    uint16
	servers load.Service
	// request is sent on a new connection, and ping on an open one. read returns the node that answers either.
	request, ping []byte
	read          func(*bufio.Reader) (node string, err error)
	// checkTime is how long init's request takes to find a server that listens and fails: two intervals and a timeout.
	checkTime time.Duration
}

var protocols = []protocol{
	{
		name: "http", socket: unix.SOCK_STREAM, port: 80, servers: load.Service{HTTP: []string{":80"}},
		request: httpGet("/"), ping: httpGet("/alive.html"), read: load.ReadHTTP, checkTime: 23 * time.Second,
	},
	{
		name: "mysql", socket: unix.SOCK_STREAM, port: 3306, servers: load.Service{MySQL: []string{":3306"}},
		ping: []byte("?"), read: load.ReadMySQL, checkTime: 65 * time.Second,
	},
	{
		name: "dns", socket: unix.SOCK_DGRAM, port: 53, servers: load.Service{DNS: []string{":53"}},
		request: load.DNSQuery(), read: load.ReadDNS, checkTime: 23 * time.Second,
	},
}

func httpGet(path string) []byte { return []byte("GET " + path + " HTTP/1.1\r\nHost: site\r\n\r\n") }

func (p protocol) isUDP() bool { return p.socket == unix.SOCK_DGRAM }
