package conn

import (
	"bytes"
	"testing"

	"golang.org/x/sys/unix"
)

// Any bytes can be read as the kernel's answer, and an attribute that is read is written as it came.
func FuzzMessages(f *testing.F) {
	rule := StartMessage(nil, unix.NFT_MSG_NEWRULE, 0, 1, unix.AF_INET, 0)
	rule = appendText(rule, unix.NFTA_RULE_CHAIN, "ingress")
	rule = AppendAttribute(rule, unix.NFTA_RULE_HANDLE, 0, 0, 0, 0, 0, 0, 0, 7)
	rule = AppendAttribute(rule, unix.NFTA_RULE_USERDATA, 0, 3, 'h', 'i', 0)
	rule = AppendAttribute(rule, unix.NFTA_RULE_EXPRESSIONS, AppendAttribute(nil, unix.NFTA_LIST_ELEM, appendText(nil, unix.NFTA_EXPR_NAME, "counter")...)...)
	EndMessage(rule, 0)
	f.Add(rule)
	element := AppendAttribute(nil, unix.NFTA_SET_ELEM_KEY, AppendAttribute(nil, unix.NFTA_DATA_VALUE, 1, 0)...)
	set := StartMessage(nil, unix.NFT_MSG_NEWSETELEM, 0, 1, unix.AF_INET, 0)
	set = AppendAttribute(set, unix.NFTA_SET_ELEM_LIST_ELEMENTS, AppendAttribute(nil, unix.NFTA_LIST_ELEM, element...)...)
	EndMessage(set, 0)
	f.Add(set)
	for _, cutOff := range []uint16{unix.NFTA_RULE_HANDLE, unix.NFTA_RULE_USERDATA} {
		m := AppendAttribute(StartMessage(nil, unix.NFT_MSG_NEWRULE, 0, 1, unix.AF_INET, 0), cutOff, 0, 200)
		EndMessage(m, 0)
		f.Add(m)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		EachMessage(b, func(_ unix.NlMsghdr, body []byte) bool {
			_ = ErrorOf(body)
			attributes := AttributesOf(body)
			readRule(attributes).EachExpression(func(string, []byte) {})
			readElements(attributes, func(uint32, []byte) {})
			EachAttribute(attributes, func(kind uint16, data []byte) {
				if again := Attribute(AppendAttribute(nil, kind, data...), kind); !bytes.Equal(again, data) {
					t.Errorf("attribute %d: wrote %x, read %x", kind, data, again)
				}
			})
			return true
		})
	})
}
