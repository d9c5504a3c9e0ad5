// Package stateful knows the ports and names of servers that usually cannot run as equal peers.
package stateful

import (
	"cmp"
	"slices"
	"strings"
	"unicode"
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
	// programs also count inside a longer word, and short only as a word of their own.
	programs, short string
}

// HasOneWriter reports a database or a file server. On several nodes, it would lose writes.
func (s Server) HasOneWriter() bool { return s.Kind == Database || s.Kind == Disk }

var servers = []Server{
	{Database, "SQL Server", "", "tcp/1433", "mssql sqlservr", ""},
	{Database, "Oracle", "", "tcp/1521", "oracle oralsnr tnslsnr", ""},
	{Database, "MySQL", "", "tcp/3306 tcp/3307", "mysql mariadb", ""},
	{Database, "PostgreSQL", "", "tcp/5432 tcp/5433 tcp/6432", "postgres pgsql pgpool pg_isready patroni repmgr", "pg psql"},
	{Database, "Redis", "", "tcp/6379", "redis keydb valkey", ""},
	{Database, "MongoDB", "", "tcp/27017", "mongo", ""},
	{Database, "Firebird", "", "tcp/3050", "firebird", ""},
	{Database, "InfluxDB", "", "", "influxd", ""},
	{Database, "a database", "", "", "sybase db2sysc clickhouse neo4j", "db"},
	{Disk, "a file server", "", "tcp/445 tcp/2049 udp/2049 tcp/3260", "drbd iscsi ganesha", "nfs nfsd nfsserver smb smbd samba afpd tgtd"},
	{Broker, "a SIP server", "registrations and calls", "udp/5060 tcp/5060 tcp/5061", "kamailio opensips asterisk freeswitch sipsak", "sip"},
	{Broker, "an MQTT broker", "subscribers", "tcp/1883 tcp/8883", "mosquitto emqx vernemq mqtt", ""}, //nolint:misspell // the program is called so
	{Broker, "a message broker", "queues and subscribers", "tcp/4222 tcp/5671 tcp/5672 tcp/61613 tcp/61616", "rabbitmq activemq amqp", "nats"},
	{Broker, "a chat server", "users", "tcp/5222 tcp/6667 tcp/6697", "ejabberd prosody ircd xmpp", ""},
}

// At returns the first server that has one of the ports.
func At(ports ...string) Server { return first(servers, ports) }

func first(all []Server, ports []string) Server {
	for _, s := range all {
		if slices.ContainsFunc(strings.Fields(s.ports), func(port string) bool { return slices.Contains(ports, port) }) {
			return s
		}
	}
	return Server{}
}

// others are at ports that mean too little in the config of another tool: a balancer may well spread their clients, and a
// check of MySQL often has 9200.
var others = []Server{
	{Kind: Database, Name: "etcd", ports: "tcp/2379"},
	{Kind: Database, Name: "CouchDB", ports: "tcp/5984"},
	{Kind: Database, Name: "Neo4j", ports: "tcp/7687"},
	{Kind: Database, Name: "InfluxDB", ports: "tcp/8086"},
	{Kind: Database, Name: "Cassandra", ports: "tcp/9042"},
	{Kind: Database, Name: "Elasticsearch", ports: "tcp/9200"},
	{Kind: Database, Name: "CockroachDB", ports: "tcp/26257"},
	{Kind: Disk, Name: "a file server", ports: "tcp/548 tcp/873"},
}

// Likely is At for the ports of a service that an operator types. It knows more servers.
func Likely(ports ...string) Server { return cmp.Or(At(ports...), first(others, ports)) }

// Running returns the server that a process of this name is.
func Running(program string) Server {
	if program == "postmaster" { // in any other text it is a mail address
		program = "postgres"
	}
	// These only talk to the server that they are named after.
	if strings.Contains(program, "_ex") || strings.Contains(program, "-ex") || program == "postgrest" {
		return Server{}
	}
	s, _ := mentioned(program, Database, Disk, Broker)
	return s
}

// Named returns the name or port number by which a text mentions a server of one of the kinds, or "".
func Named(text string, kinds ...Kind) string {
	_, name := mentioned(text, kinds...)
	return name
}

func mentioned(text string, kinds ...Kind) (_ Server, by string) {
	text = strings.ToLower(text)
	words := strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) })
	numbers := strings.FieldsFunc(text, func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) && r != '_' })
	for _, s := range servers {
		if !slices.Contains(kinds, s.Kind) {
			continue
		}
		for name := range strings.FieldsSeq(s.programs) {
			if strings.Contains(text, name) {
				return s, name
			}
		}
		for name := range strings.FieldsSeq(s.short) {
			if slices.Contains(words, name) {
				return s, name
			}
		}
		for port := range strings.FieldsSeq(s.ports) {
			if _, number, _ := strings.Cut(port, "/"); slices.Contains(numbers, number) {
				return s, number
			}
		}
	}
	return Server{}, ""
}
