package conn

import (
	"errors"
	"fmt"
	"slices"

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
	return t.use(func() error { return t.exchange(messages) })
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
		return nil, nil // the library reads for as long as replies come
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
// acknowledges the last request, so only that one asks for an acknowledgement: a reply to each would take
// longer than the transaction. After an error, more may follow: close the socket.
func (t *NFTables) exchange(requests []netlink.Message) error {
	begin, end := batchMark(unix.NFNL_MSG_BATCH_BEGIN), batchMark(unix.NFNL_MSG_BATCH_END)
	batch := slices.Concat([]netlink.Message{begin}, requests, []netlink.Message{end})
	last := len(requests)
	for i := range batch {
		batch[i].Header.Flags &^= netlink.Acknowledge
	}
	if len(requests) > 0 {
		batch[last].Header.Flags |= netlink.Acknowledge
	}
	sent, err := t.socket.SendMessages(batch) // it may take any time
	if err != nil {
		return fmt.Errorf("send messages: %w", err)
	}
	if len(requests) == 0 {
		return nil
	}
	err = t.withTimeout(func() error {
		_, err := t.socket.Receive()
		return err
	})
	if refusal, ok := errors.AsType[*netlink.OpError](err); ok && refusal.Sequence == sent[last].Header.Sequence {
		return lastRefusedError{err}
	}
	return err
}

type lastRefusedError struct{ error }

func (e lastRefusedError) Unwrap() error { return e.error }

// RefusedOnlyLast reports whether an error of TransactWith says that the kernel has accepted all requests but the last.
func RefusedOnlyLast(err error) bool {
	_, ok := errors.AsType[lastRefusedError](err)
	return ok
}
