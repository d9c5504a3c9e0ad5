package importer

import (
	"cmp"
	"fmt"
	"math"

	"earshot/raftstore/cluster"
)

// weighted is a server behind a load balancer.
type weighted struct {
	at       *line
	host     string
	weight   int
	fallback string // the statement that gave it clients only while all others failed
}

// fallbackServer records ldirectord's fallback, or keepalived's sorry_server.
func (s *service) fallbackServer(at *line, host, statement string) {
	s.set(at, "fallback", "refuse")
	s.servers = append(s.servers, weighted{at: at, host: host, fallback: statement})
}

// machines counts the different servers, without the load balancer itself.
func (s *service) machines() int {
	hosts := map[string]bool{}
	for _, server := range s.servers {
		if !isLocal(server.host) {
			hosts[server.host] = true
		}
	}
	return len(hosts)
}

// weights returns the range of weights among the servers that had clients.
func (s *service) weights() (lightest, heaviest int) {
	for _, server := range s.servers {
		if w := server.weight; w > 0 {
			lightest, heaviest = min(cmp.Or(lightest, w), w), max(heaviest, w)
		}
	}
	return lightest, heaviest
}

// weighWriter finds a single writer where the weights left the other servers next to nothing.
func (s *service) weighWriter() {
	const overwhelming = 100
	if lightest, heaviest := s.weights(); s.isDataStore() && heaviest/overwhelming >= max(lightest, 1) {
		s.suspectWriter("its port is that of a database or a broker, and weights sent nearly all clients to one server")
	}
}

// noteWeights says what each node's own file needs. Of a single writer, the same server must stay the active one.
func (s *service) noteWeights() {
	_, heaviest := s.weights()
	for _, server := range s.servers {
		w := server.weight
		if heaviest > cluster.MaxWeight {
			w = int(math.Ceil(float64(w) * cluster.MaxWeight / float64(heaviest)))
		}
		switch one := s.value("active") != ""; {
		case one && isLocal(server.host):
			s.note(server.at, server.fallback, "not imported: this server ran on the load balancer")
		case one && server.weight < heaviest:
			s.node(server.at, server.host)
			s.note(server.at, clean(server.host), "TODO: this server was a standby. Write weight: 0 into its node's file")
		case one:
		case server.fallback != "":
			s.note(server.at, server.fallback, fallbackNote)
		case w != 1:
			s.note(server.at, clean(server.host), fmt.Sprintf("write weight: %d into this node's file, if the nodes' shares are to differ", w))
		}
	}
}
