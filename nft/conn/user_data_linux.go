package conn

import (
	"fmt"
	"slices"
	"time"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// TransactWith is Transact for sets with user data, by the name of the set, and for long lists of elements,
// which fill returns as messages. The nftables library has no field for the first, and takes ten allocations
// for each element. So its messages are taken before they are sent, and completed. fill must not read from
// the kernel.
func (t *NFTables) TransactWith(userData map[string][]byte, fill func(c *nftables.Conn) (more []netlink.Message, err error)) error {
	messages, err := messagesOf(fill)
	if err != nil || len(messages) == 0 {
		return err
	}
	for i, m := range messages {
		if m.Header.Type == unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_NEWRULE {
			correctExpressions(m.Data[NetfilterHeader:])
		}
		if m.Header.Type != unix.NFNL_SUBSYS_NFTABLES<<8|unix.NFT_MSG_NEWSET {
			continue
		}
		set := Text(Attribute(m.Data[NetfilterHeader:], unix.NFTA_SET_NAME))
		if data := userData[set]; data != nil {
			messages[i].Data = AppendAttribute(m.Data, unix.NFTA_SET_USERDATA, data...)
		}
	}
	return t.sendBatch(messages)
}

// AwaitCommit waits until a transaction that another program has begun is complete. An empty
// transaction takes the same lock in the kernel, and does not raise the generation.
func (t *NFTables) AwaitCommit() error { return t.sendBatch(nil) }

func (t *NFTables) sendBatch(messages []netlink.Message) error {
	messages = slices.Concat([]netlink.Message{batchMark(unix.NFNL_MSG_BATCH_BEGIN)}, messages, []netlink.Message{batchMark(unix.NFNL_MSG_BATCH_END)})
	return t.Read(func(*nftables.Conn) error { return exchange(t.socket, messages, t.timeout) })
}

// batchMark begins or ends a transaction.
func batchMark(kind netlink.HeaderType) netlink.Message {
	return netlink.Message{Header: netlink.Header{Type: kind, Flags: netlink.Request}, Data: netfilterHeader(unix.AF_UNSPEC, unix.NFNL_SUBSYS_NFTABLES)}
}

// messagesOf returns the messages that fill has the library write, without the flag that asks for copies of the new
// rules. It adds the messages that fill returns. Only the library's hook for tests gives its messages away.
func messagesOf(fill func(c *nftables.Conn) ([]netlink.Message, error)) ([]netlink.Message, error) {
	var messages []netlink.Message
	c, err := nftables.New(nftables.WithTestDial(func(sent []netlink.Message) ([]netlink.Message, error) {
		for _, m := range sent {
			if m.Header.Type == unix.NFNL_MSG_BATCH_BEGIN || m.Header.Type == unix.NFNL_MSG_BATCH_END {
				continue
			}
			header := netlink.Header{Type: m.Header.Type, Flags: m.Header.Flags &^ netlink.Echo}
			messages = append(messages, netlink.Message{Header: header, Data: m.Data})
		}
		return []netlink.Message{{Header: netlink.Header{Type: netlink.Error}, Data: make([]byte, 4)}}, nil
	}))
	if err != nil {
		return nil, err
	}
	more, err := fill(c)
	if err != nil {
		return nil, err
	}
	err = c.Flush()
	return append(messages, more...), err
}

// exchange sends a transaction, and waits until the kernel has acknowledged it. The kernel reports all errors before it
// acknowledges the last message, so only the last message asks for an acknowledgement: a reply to each would take
// longer than the transaction. After an error, more may follow: close the socket.
func exchange(socket *netlink.Conn, messages []netlink.Message, timeout time.Duration) error {
	asked := false
	for i, m := range slices.Backward(messages) {
		if m.Header.Flags&netlink.Acknowledge != 0 && asked {
			messages[i].Header.Flags &^= netlink.Acknowledge
		}
		asked = asked || m.Header.Flags&netlink.Acknowledge != 0
	}
	if _, err := socket.SendMessages(messages); err != nil {
		return fmt.Errorf("send messages: %w", err)
	}
	if !asked {
		return nil
	}
	if err := socket.SetReadDeadline(time.Now().Add(timeout)); err != nil { // sending may have taken any time
		return err
	}
	_, err := socket.Receive()
	return err
}
