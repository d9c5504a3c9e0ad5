package conn

import (
	"encoding/binary"

	"github.com/google/nftables"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"earshot/hashmode"
)

// bucketsPerMessage limits the length of a message: an attribute's length has 16 bits.
const bucketsPerMessage = 2000

// AddBuckets returns the messages that add buckets to a set, whose keys have 2 or 4 bytes. In a map, all of
// them get a value.
func AddBuckets(s *nftables.Set, buckets hashmode.Set, value []byte) []netlink.Message {
	return bucketMessages(unix.NFT_MSG_NEWSETELEM, netlink.Create, s, buckets, value)
}

// DeleteBuckets returns the messages that remove buckets from a set. Without buckets there are none: the
// kernel would take an empty list for all.
func DeleteBuckets(s *nftables.Set, buckets hashmode.Set) []netlink.Message {
	return bucketMessages(unix.NFT_MSG_DELSETELEM, 0, s, buckets, nil)
}

func bucketMessages(kind netlink.HeaderType, flags netlink.HeaderFlags, s *nftables.Set, buckets hashmode.Set, value []byte) (all []netlink.Message) {
	header := netlink.Header{Type: unix.NFNL_SUBSYS_NFTABLES<<8 | kind, Flags: flags | netlink.Request}
	var data []byte
	var key [4]byte
	n, left, list := buckets.Len(), 0, 0
	for b := range buckets.All() {
		if left == 0 {
			left = min(n, bucketsPerMessage)
			n -= left
			data = append(make([]byte, 0, 100+len(s.Name)+left*(24+len(value))), netfilterHeader(uint8(s.Table.Family), 0)...)
			data = appendText(appendText(data, unix.NFTA_SET_ELEM_LIST_TABLE, s.Table.Name), unix.NFTA_SET_ELEM_LIST_SET, s.Name)
			list = len(data)
			data = StartNested(data, unix.NFTA_SET_ELEM_LIST_ELEMENTS)
		}
		element := len(data)
		data = StartNested(data, unix.NFTA_LIST_ELEM)
		if s.KeyType.Bytes == 2 {
			binary.NativeEndian.PutUint16(key[:], uint16(b))
		} else {
			binary.NativeEndian.PutUint32(key[:], uint32(b))
		}
		data = appendValue(data, unix.NFTA_SET_ELEM_KEY, key[:s.KeyType.Bytes])
		if value != nil {
			data = appendValue(data, unix.NFTA_SET_ELEM_DATA, value)
		}
		EndNested(data, element)
		left--
		if left == 0 {
			EndNested(data, list)
			all = append(all, netlink.Message{Header: header, Data: data})
		}
	}
	return all
}

func appendValue(b []byte, kind uint16, value []byte) []byte {
	start := len(b)
	b = AppendAttribute(StartNested(b, kind), unix.NFTA_DATA_VALUE, value...)
	EndNested(b, start)
	return b
}
