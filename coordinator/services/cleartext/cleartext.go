// Package cleartext knows the protocols whose clients may log in without encryption.
//
// A switch floods the cluster MAC, so each host of the VLAN would receive those passwords. HTTP is not among them: it is
// the main use of the cluster MAC, and its logins mostly have TLS.
package cleartext

import (
	"fmt"
	"slices"
	"strings"
)

// protocols have their usual ports, and the programs that speak them at any port.
var protocols = []struct{ name, ports, programs string }{
	{"FTP", "tcp/21", "vsftpd proftpd pure-ftpd"},
	{"Telnet", "tcp/23", ""},
	{"POP3", "tcp/110", ""},
	{"IMAP", "tcp/143", ""},
	{"LDAP", "tcp/389 tcp/3268", ""},
	{"SMTP submission", "tcp/587", ""},
	{"SOCKS", "tcp/1080", ""},
	{"SQL Server", "tcp/1433", "sqlservr"},
	{"MQTT", "tcp/1883", ""},
	{"MySQL", "tcp/3306 tcp/3307 tcp/6033", "mysqld mariadbd"},
	{"ManageSieve", "tcp/4190", ""},
	{"NATS", "tcp/4222", ""},
	{"PostgreSQL", "tcp/5432 tcp/5433 tcp/6432", "postgres postmaster pgbouncer"},
	{"AMQP", "tcp/5672", ""},
	{"Redis", "tcp/6379", "redis-server valkey-server keydb-server"},
	{"IRC", "tcp/6667", ""},
	{"Cassandra", "tcp/9042", ""},
	{"MongoDB", "tcp/27017", "mongod"},
	{"STOMP", "tcp/61613", ""},
}

// Protocol names such a protocol by a port, or by the program that listens there. It is "" for any other.
func Protocol(port, program string) string {
	for _, p := range protocols {
		if slices.Contains(strings.Fields(p.ports), port) || slices.Contains(strings.Fields(p.programs), program) {
			return p.name
		}
	}
	return ""
}

// At names such a protocol at one of some ports, or is "".
func At(ports []string) string {
	for _, port := range ports {
		if protocol := Protocol(port, ""); protocol != "" {
			return protocol
		}
	}
	return ""
}

// Why says why a service with such a protocol gets mac_mode: unicast.
func Why(protocol string) string {
	return fmt.Sprintf("%s may send logins in clear text, and with the cluster MAC each host of the VLAN would receive them", protocol)
}
