package protocol

import "time"

// PathTraffic is where a node reports its rates of new connections to the leader, and learns the rates of all nodes.
const PathTraffic = "/v1/traffic"

// Rates are a node's traffic of one service, per second. "In" comes from clients.
type Rates struct {
	Connections float64 `json:"connections_per_second"`
	PacketsIn   float64 `json:"packets_in_per_second"`
	PacketsOut  float64 `json:"packets_out_per_second"`
	BytesIn     float64 `json:"bytes_in_per_second"`
	BytesOut    float64 `json:"bytes_out_per_second"`
}

// Handshakes are the sampled TCP handshakes of admitted clients.
type Handshakes struct {
	Sampled int `json:"sampled"`
	Failed  int `json:"failed"`
}

// Plus adds two counts.
func (h Handshakes) Plus(more Handshakes) Handshakes {
	return Handshakes{Sampled: h.Sampled + more.Sampled, Failed: h.Failed + more.Failed}
}

// FailedShare is 0 without a sample.
func (h Handshakes) FailedShare() float64 { return float64(h.Failed) / float64(max(h.Sampled, 1)) }

// TrafficNews is what some nodes have reported last, by node.
type TrafficNews map[string]NodeTraffic

// NodeTraffic is a node's report of its new connections.
type NodeTraffic struct {
	// Connections per second, by service. Services without any are left out.
	Connections map[string]float64 `json:"connections,omitempty"`
	// Age is the time since the node measured them. An age needs no common clock.
	Age time.Duration `json:"age,omitempty"`
}
