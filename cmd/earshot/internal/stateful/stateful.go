// Package stateful knows the ports of servers that usually cannot run as equal peers.
package stateful

import (
	"slices"
	"strings"
)

// A Kind says what keeps them from it.
type Kind int

// The kinds.
const (
	None     Kind = iota
	Database      // one writer
	Disk          // one writer, which needs fencing
	Broker        // its clients must meet on one server
)

// A Server is what usually has a port.
type Server struct {
	Kind
	Name string
	// Knows is what a broker has of its own clients alone.
	Knows string
	ports string
}

var servers = []Server{
	{Database, "SQL Server", "", "tcp/1433"},
	{Database, "Oracle", "", "tcp/1521"},
	{Database, "MySQL", "", "tcp/3306 tcp/3307"},
	{Database, "PostgreSQL", "", "tcp/5432 tcp/5433 tcp/6432"},
	{Database, "Redis", "", "tcp/6379"},
	{Database, "MongoDB", "", "tcp/27017"},
	{Disk, "a file server", "", "tcp/445 tcp/2049 udp/2049 tcp/3260"},
	{Broker, "a SIP server", "registrations and calls", "udp/5060 tcp/5060 tcp/5061"},
	{Broker, "an MQTT broker", "subscribers", "tcp/1883 tcp/8883"},
	{Broker, "a message broker", "queues and subscribers", "tcp/4222 tcp/5671 tcp/5672 tcp/61613 tcp/61616"},
	{Broker, "a chat server", "users", "tcp/5222 tcp/6667 tcp/6697"},
}

// At returns the first server that has one of the ports.
func At(ports ...string) Server {
	for _, s := range servers {
		if slices.ContainsFunc(strings.Fields(s.ports), func(port string) bool { return slices.Contains(ports, port) }) {
			return s
		}
	}
	return Server{}
}
