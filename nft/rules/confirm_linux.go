package rules

import (
	"encoding/binary"
	"errors"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"earshot/nft/conn"
)

// These trials are for features that tryTogether cannot see. The kernel takes them back, too.

// tryRejectAt returns an error if the kernel does not allow reject at a hook. It checks hooks at the end of a
// transaction that has no other fault. So the last rule is wrong in the same way: no kernel rejects in
// postrouting. The kernel then goes through the transaction again, and names each rule that it refuses.
func (t *Tables) tryRejectAt(at nftables.ChainHook) error {
	probe := &nftables.Table{Name: "earshot_probe", Family: inet}
	never := when(isIP(inet, false), isIP(inet, true), rejectUnreachable())
	err := t.conn.TransactWith(nil, func(c *nftables.Conn) ([]netlink.Message, error) {
		c.AddTable(probe)
		for _, ch := range []chain{{name: "test", hook: &hook{num: at}}, {name: "wrong", hook: &hook{num: *nftables.ChainHookPostrouting}}} {
			addChain(c, probe, ch)
			addRule(c, probe, ch, never)
		}
		return nil, nil
	})
	if err == nil { // this kernel rejects everywhere
		return t.conn.Transact(func(c *nftables.Conn) error { c.DelTable(probe); return nil })
	}
	return butLast(err)
}

// setExpression is NFTA_SET_EXPR, the attribute that gives the elements of a set their counters.
const setExpression = 17

// tryExpressionInSet returns an error if the kernel ignores an attribute of sets. The attribute gets an expression that
// makes no sense there, so a kernel that reads it refuses the set. An older kernel refuses only the last request, which
// creates the table again.
func (t *Tables) tryExpressionInSet(attribute uint16) error {
	const name = "earshot_probe"
	request := func(kind netlink.HeaderType, attributes []byte) netlink.Message {
		header := netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | kind, Flags: netlink.Request | netlink.Create | netlink.Excl}
		return netlink.Message{Header: header, Data: append([]byte{byte(inet), unix.NFNETLINK_V0, 0, 0}, attributes...)}
	}
	text := func(to []byte, kind uint16, s string) []byte {
		return conn.AppendAttribute(to, kind, []byte(s+"\x00")...)
	}
	set := text(text(nil, unix.NFTA_SET_TABLE, name), unix.NFTA_SET_NAME, "test")
	set = conn.AppendAttribute(set, unix.NFTA_SET_KEY_LEN, binary.BigEndian.AppendUint32(nil, 4)...)
	set = conn.AppendAttribute(set, unix.NFTA_SET_ID, binary.BigEndian.AppendUint32(nil, 1)...)
	set = conn.AppendAttribute(set, unix.NLA_F_NESTED|attribute, text(nil, unix.NFTA_EXPR_NAME, "cmp")...)
	c := t.ns.NFTables() // an error closes it
	defer c.Close()
	err := c.TransactWith(nil, func(c *nftables.Conn) ([]netlink.Message, error) {
		c.AddTable(&nftables.Table{Name: name, Family: inet})
		return []netlink.Message{request(unix.NFT_MSG_NEWSET, set), request(unix.NFT_MSG_NEWTABLE, text(nil, unix.NFTA_TABLE_NAME, name))}, nil
	})
	switch {
	case errors.Is(err, unix.EEXIST):
		return unix.EOPNOTSUPP
	case errors.Is(err, unix.EINVAL), errors.Is(err, unix.EOPNOTSUPP):
		return nil
	}
	return err
}
