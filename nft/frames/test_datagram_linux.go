package frames

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"earshot/nft/frames/rawsock"
	"earshot/nft/spec"
)

// UDP has no handshake, and many servers never reply. So the node under test sees for itself whether an empty datagram
// has passed its firewall. Its rules drop the datagram there, so no server gets it.

const udpHeader = 8

// SendTestDatagram sends a test datagram to the node that expects it.
func (t *Tester) SendTestDatagram(a spec.Address, test spec.HandshakeTest) error {
	c, err := t.newHandshakeClient(a, test)
	if err != nil {
		return fmt.Errorf("send a test datagram: %w", err)
	}
	defer c.conn.Close()
	big := binary.BigEndian
	from, to := c.flow.Client.Addr(), c.flow.Server.Addr()
	h := append(big.AppendUint16(big.AppendUint16(nil, test.From), test.Port), 0, udpHeader, 0, 0)
	sum := rawsock.Checksum(slices.Concat(from.AsSlice(), to.AsSlice(), []byte{0, unix.IPPROTO_UDP, 0, udpHeader}, h))
	big.PutUint16(h[6:], cmp.Or(sum, 0xffff)) // 0 means that there is none
	c.frame.Payload = rawsock.IPPacketWithTTL(c.ttl, unix.IPPROTO_UDP, from, to, h)
	for range segmentTries {
		err = errors.Join(err, c.exits.send(c.conn, c.frame))
	}
	return err
}

var errNoLog = errors.New("the agent does not get the log of its rules")

// TestDatagramPassed reports whether a client's test datagram has passed this node's firewall since the last call.
func (t *Tester) TestDatagramPassed(a spec.Address, client netip.AddrPort) (bool, error) {
	if !t.taps.coveredByLog(a.Interface, unix.ETH_P_IP) {
		return false, errNoLog
	}
	t.taps.drain()
	passed := t.taps.passed.take(func(f spec.Flow) bool { return f.Client == client })
	return len(passed) > 0, nil
}
