package conntrack

import (
	"errors"
	"slices"

	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

// BeforeTickles reports for each connection whether this node has it. For each connection that the node lacks, it
// prepares conntrack for the client's reply to the tickle. After a node's death, it first deletes any entry that a
// released SYN has left, which would make that reply invalid.
func (t *Table) BeforeTickles(all []spec.Tickle) (here []bool, err error) {
	flows, here := make([]spec.Flow, len(all)), make([]bool, len(all))
	for i, tickle := range all {
		flows[i] = tickle.Flow
	}
	var left []spec.Flow
	err = t.lookUp(flows, func(i int, e entry) {
		accepted := e.original.client == flows[i].Client && e.status&statusAssured != 0
		here[i] = accepted || all[i].Probe || all[i].Drained
		if !here[i] {
			left = append(left, flows[i])
		}
	})
	if err != nil {
		return nil, err
	}
	err = t.Remove(left)
	if err != nil {
		return nil, err
	}
	return here, t.expectReplies(all, here)
}

// expectReplies makes an entry for each connection that is to be tickled. If an entry exists, the client has used its
// port since the look-up, and expectReplies marks the connection in here. After any other error, the tickle itself
// makes an entry.
func (t *Table) expectReplies(all []spec.Tickle, here []bool) error {
	var wanted []int
	for i, tickle := range all {
		if !here[i] && !tickle.Probe {
			wanted = append(wanted, i)
		}
	}
	for some := range slices.Chunk(wanted, batchSize) {
		var m []byte
		for seq, i := range some {
			m = appendTickled(m, uint32(seq), all[i].Flow)
		}
		note := func(seq int, _ uint16, body []byte) error {
			here[some[seq]] = errors.Is(conn.ErrorOf(body), unix.EEXIST)
			return nil
		}
		err := t.lookups.use(func(c *conn.Netfilter) error { return c.Converse(m, len(some), note) })
		if err != nil {
			return err
		}
	}
	return nil
}

// appendTickled appends a message that makes the entry of a closed connection to the client, for a second. Otherwise
// the tickle would make the entry of an open connection. If no reply came then, a SYN from that port would be invalid
// for five minutes.
func appendTickled(m []byte, seq uint32, f spec.Flow) []byte {
	f.Client, f.Server = f.Server, f.Client
	return appendEntry(m, seq, unix.NLM_F_EXCL, f, stateTimeWait, statusFixed, 1)
}
