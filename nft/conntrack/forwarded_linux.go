package conntrack

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"earshot/internal/sockets"
	"earshot/nft/conn"
	"earshot/nft/conntrack/tcpreset"
	"earshot/nft/spec"
)

// A natFlow is a TCP connection that the node sends on to another address, as to a container.
type natFlow struct{ atClient, atServer packedTuple }

func (p natFlow) flow() spec.Flow { return p.atClient.tuple().flow(spec.TCP) }

func (t tuple) flow(protocol spec.Protocol) spec.Flow {
	return spec.Flow{Protocol: protocol, Client: t.client, Server: t.server}
}

// nearServer returns the flow's two ends, with the server as the end that is probed for the sequence numbers.
func (p natFlow) nearServer() tcpreset.Forwarded {
	client, server := p.atClient.tuple(), p.atServer.tuple()
	return tcpreset.Forwarded{
		Near: tcpreset.End{Local: server.server, Peer: server.client},
		Far:  tcpreset.End{Local: client.client, Peer: client.server},
	}
}

// nearClient has the client as the end that is probed: a client behind this node, or a client whose server is silent.
func (p natFlow) nearClient() tcpreset.Forwarded {
	c := p.nearServer()
	return tcpreset.Forwarded{Near: c.Far, Far: c.Near}
}

// natFlows returns the chosen connections that have no socket among open. It deletes the sockets' entries from t.
func (t translations) natFlows(open []sockets.ID, chosen func(flow tuple) bool) []natFlow {
	for _, s := range open {
		delete(t, tupleByID(s).pack())
	}
	all := make([]natFlow, 0, len(t))
	for atServer, atClient := range t {
		if atServer.server != atClient.server && chosen(atClient.tuple()) {
			all = append(all, natFlow{atClient, atServer})
		}
	}
	return all
}

// abort resets both ends of connections, and counts the connections that were still open (rule K7). It deletes their
// entries in any case: conntrack would list them for days, and each later drain would wait for them (rule G4).
func (t *Table) abort(all []natFlow, ifname string, reset resetter) (ended int, err error) {
	if len(all) == 0 {
		return 0, nil
	}
	looseErr := changeEach(&t.lists, all, func(m []byte, seq uint32, p natFlow) []byte { return appendLiberal(m, seq, p.flow()) })
	ended, err = t.sendResets(all, ifname, reset)
	deleteErr := changeEach(&t.lists, all, func(m []byte, seq uint32, p natFlow) []byte { return appendRemove(m, seq, p.flow()) })
	return ended, errors.Join(looseErr, err, deleteErr)
}

func (t *Table) sendResets(all []natFlow, ifname string, reset resetter) (ended int, err error) {
	var domain int
	if link, err := t.links.LinkByName(ifname); err == nil {
		domain = conn.VRFOf(t.links, link.Attrs().Index).Index
	}
	var aborter *tcpreset.Aborter
	err = t.ns.Do(func() (err error) {
		aborter, err = tcpreset.NewAborter(domain)
		return err
	})
	if err != nil {
		return 0, err
	}
	defer aborter.Close()
	return reset(aborter, all)
}

// A resetter resets connections. Resetters differ in which end they probe for the sequence numbers.
type resetter func(*tcpreset.Aborter, []natFlow) (ended int, err error)

// probeLocalClients probes only the clients, because their server is dead. A client that is silent, too, is gone.
func probeLocalClients(a *tcpreset.Aborter, all []natFlow) (ended int, err error) {
	ended, _, err = inChunks(all, natFlow.nearClient, a.Abort)
	return ended, err
}

// probeServers probes only the servers. With `active: one`, the next active node must not wait for distant clients.
func probeServers(a *tcpreset.Aborter, all []natFlow) (ended int, err error) {
	ended, silent, err := inChunks(all, natFlow.nearServer, a.Abort)
	return ended, errors.Join(err, errorForSilent(silent))
}

// probeBothEnds probes the server first, and the client only if the server is silent. A client may have used its port
// again with another node, and its reply would not show that.
func probeBothEnds(a *tcpreset.Aborter, all []natFlow) (ended int, err error) {
	ended, silent, err := inChunks(all, natFlow.nearServer, a.Abort)
	if err != nil {
		return ended, err
	}
	wait := min(clientWait, clientWaitBudget/time.Duration(1+len(silent)/resetChunkSize))
	byClients := func(some []tcpreset.Forwarded) (int, []int, error) { return a.AbortByClients(some, wait) }
	more, silent, err := inChunks(silent, natFlow.nearClient, byClients)
	return ended + more, errors.Join(err, errorForSilent(silent))
}

func errorForSilent(silent []natFlow) error {
	if len(silent) == 0 {
		return nil
	}
	return fmt.Errorf("%d get no answer from their server, such as %v", len(silent), silent[0].atServer.tuple().server)
}

const (
	// resetChunkSize is how many connections are handled at once: they take several times the memory.
	resetChunkSize = 4000
	// clientWait is a long round trip. clientWaitBudget limits the sum of those waits.
	clientWait       = 300 * time.Millisecond
	clientWaitBudget = time.Second
)

// inChunks calls abort for the connections, a chunk at a time. It moves the silent connections to the front of all, so
// that they need no further memory.
func inChunks(all []natFlow, sides func(natFlow) tcpreset.Forwarded, abort func([]tcpreset.Forwarded) (int, []int, error)) (ended int, silent []natFlow, err error) {
	moved := 0
	for some := range slices.Chunk(all, resetChunkSize) {
		connections := make([]tcpreset.Forwarded, len(some))
		for i, p := range some {
			connections[i] = sides(p)
		}
		n, unanswered, err := abort(connections)
		ended += n
		if err != nil {
			return ended, nil, err
		}
		for _, i := range unanswered {
			all[moved], some[i] = some[i], all[moved]
			moved++
		}
	}
	return ended, all[:moved], nil
}

// IgnoreWindows has conntrack take the segments of some connections whatever their numbers are.
func (t *Table) IgnoreWindows(flows []spec.Flow) error {
	return changeEach(&t.lookups, flows, appendLiberal)
}

// appendLiberal appends a message that turns off the window check for one connection.
func appendLiberal(m []byte, seq uint32, f spec.Flow) []byte {
	start := len(m)
	m = conn.StartMessage(m, messageEntry, unix.NLM_F_ACK, seq, familyOf(f), 0)
	m = appendTuple(m, f)
	m = appendWithoutWindows(m, 0)
	conn.EndMessage(m, start)
	return m
}

// appendWithoutWindows appends the TCP part of an entry whose windows are not checked. State 0 leaves its state.
func appendWithoutWindows(m []byte, state byte) []byte {
	const closedFirst, beLiberal = 0x04, 0x08
	flags := byte(beLiberal)
	if state == stateTimeWait {
		flags |= closedFirst // without it, no SYN replaces the entry
	}
	info := len(m)
	m = conn.StartNested(m, attrProtoInfo)
	tcp := len(m)
	m = conn.StartNested(m, attrInfoTCP)
	if state != 0 {
		m = conn.AppendAttribute(m, attrTCPState, state)
	}
	m = conn.AppendAttribute(m, attrTCPOriginal, flags, flags)
	m = conn.AppendAttribute(m, attrTCPReply, beLiberal, beLiberal)
	conn.EndNested(m, tcp)
	conn.EndNested(m, info)
	return m
}
