package spec

// Traffic is what a node has served of one service.
type Traffic struct {
	// Connections are the TCP connections and the flows of other protocols that clients began.
	Connections uint64
	// Packets and bytes (with the IP header) from clients, and to them.
	PacketsIn, BytesIn, PacketsOut, BytesOut uint64
}

// Add returns the sum of both.
func (t Traffic) Add(u Traffic) Traffic {
	return Traffic{
		t.Connections + u.Connections, t.PacketsIn + u.PacketsIn, t.BytesIn + u.BytesIn, t.PacketsOut + u.PacketsOut, t.BytesOut + u.BytesOut,
	}
}
