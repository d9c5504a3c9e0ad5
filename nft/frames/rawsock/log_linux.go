package rawsock

import (
	"encoding/binary"
	"errors"
	"time"

	"golang.org/x/sys/unix"

	"earshot/nft/conn"
	"earshot/nft/spec"
)

// Messages and attributes of linux/netfilter/nfnetlink_log.h.
const (
	logPacket = 4 << 8 // NFNL_SUBSYS_ULOG
	logConfig = logPacket | 1

	logAttrCommand   = 1
	logAttrMode      = 2
	logAttrThreshold = 5

	logAttrPacket    = 1
	logAttrInterface = 4
	logAttrPayload   = 9
	logAttrHeader    = 16

	logCommandBind = 1
	logCopyPacket  = 2
)

// LogCopied is how much of each packet the kernel sends us, in bytes.
const LogCopied = 512

// LogBuffer is the size of the socket's receive buffer.
const LogBuffer = 1 << 18

// NewLog reads the log by a connection that has bound it. It gives frames to take one by one, with the
// number of the interface. What the table inet logs goes to sampled; a packet that leaves has a header of zeros.
func NewLog(c *conn.Netfilter, take func(index int, frame []byte), sampled func(hook byte, frame []byte)) *Reader {
	return &Reader{raw: c.Raw(), interruptAt: c.InterruptAt, take: func(b []byte) {
		conn.EachMessage(b, func(h unix.NlMsghdr, body []byte) bool {
			if h.Type == logPacket && len(body) >= conn.NetfilterHeader {
				if index, frame, ok := loggedFrame(body[conn.NetfilterHeader:]); body[0] != unix.NFPROTO_NETDEV {
					sampled(loggedHook(body[conn.NetfilterHeader:]), frame)
				} else if ok {
					take(index, frame)
				}
			}
			return true
		})
	}}
}

// BindLog asks for the log, and for each packet at once: by default, the kernel collects them for a second. It
// fails while another program has the log.
func BindLog(c *conn.Netfilter) error {
	big := binary.BigEndian
	m := conn.StartMessage(nil, logConfig, unix.NLM_F_ACK, 0, unix.AF_UNSPEC, spec.LogGroup)
	m = conn.AppendAttribute(m, logAttrCommand, logCommandBind)
	m = conn.AppendAttribute(m, logAttrMode, append(big.AppendUint32(nil, LogCopied), logCopyPacket, 0)...)
	m = conn.AppendAttribute(m, logAttrThreshold, big.AppendUint32(nil, 1)...)
	conn.EndMessage(m, 0)
	if err := c.Send(m); err != nil {
		return err
	}
	if err := c.InterruptAt(time.Now().Add(conn.RequestTimeout)); err != nil {
		return err
	}
	answer := error(unix.EBADMSG)
	err := c.Receive(func(h unix.NlMsghdr, body []byte) bool { // the reply is there, perhaps behind frames
		if h.Type == unix.NLMSG_ERROR {
			answer = conn.ErrorOf(body)
		}
		return true
	})
	return errors.Join(err, answer, c.InterruptAt(time.Time{}))
}

// loggedFrame puts a frame together. The kernel gives its header apart from the rest.
func loggedFrame(attributes []byte) (index int, frame []byte, ok bool) {
	const header = 14
	frame = make([]byte, header, header+LogCopied)
	var payload []byte
	conn.EachAttribute(attributes, func(kind uint16, data []byte) {
		switch {
		case kind == logAttrInterface && len(data) == 4:
			index = int(binary.BigEndian.Uint32(data))
		case kind == logAttrHeader && len(data) >= header:
			copy(frame, data)
			ok = true
		case kind == logAttrPayload:
			payload = data
		}
	})
	return index, append(frame, payload...), ok && payload != nil
}

// loggedHook reads struct nfulnl_msg_packet_hdr.
func loggedHook(attributes []byte) byte {
	header := conn.Attribute(attributes, logAttrPacket)
	if len(header) < 3 {
		return unix.NF_INET_PRE_ROUTING
	}
	return header[2]
}
