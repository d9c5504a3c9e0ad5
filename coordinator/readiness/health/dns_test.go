package health

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"

	"codeberg.org/miekg/dns"
	"codeberg.org/miekg/dns/dnsutil"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// nameServer starts a name server at a free port, for UDP and TCP.
func nameServer(t *testing.T, reply func(w dns.ResponseWriter, q *dns.Msg)) string {
	t.Helper()
	packets, err := net.ListenPacket("udp", "127.0.0.1:0")
	require.NoError(t, err)
	address := packets.LocalAddr().String()
	stream, err := net.Listen("tcp", address)
	if errors.Is(err, syscall.EADDRINUSE) { // the port was free for UDP only
		defer packets.Close()
		return nameServer(t, reply)
	}
	require.NoError(t, err)
	handler := dns.HandlerFunc(func(_ context.Context, w dns.ResponseWriter, q *dns.Msg) {
		if q.Unpack() == nil { // the server stops after the question
			reply(w, q)
		}
	})
	for _, s := range []*dns.Server{{PacketConn: packets, Handler: handler}, {Listener: stream, Handler: handler}} {
		started := make(chan struct{})
		s.NotifyStartedFunc = func(context.Context) { close(started) }
		go func() { _ = s.ListenAndServe() }()
		<-started
		t.Cleanup(func() { s.Shutdown(context.Background()) })
	}
	return address
}

func replyTo(q *dns.Msg, code uint16) *dns.Msg {
	answer := dnsutil.SetReply(new(dns.Msg), q)
	answer.Rcode = code
	return answer
}

// inZone is the answer of a server that knows one name.
func inZone(q *dns.Msg) *dns.Msg {
	answer := replyTo(q, dns.RcodeSuccess)
	switch name, kind := dnsutil.Question(q); {
	case name != "www.example.":
		answer.Rcode = dns.RcodeNameError
	case kind == dns.TypeA:
		answer.Answer = []dns.RR{&dns.A{Hdr: dns.Header{Name: name, Class: dns.ClassINET, TTL: 60}, Addr: netip.MustParseAddr("192.0.2.7")}}
	}
	return answer
}

func zone(w dns.ResponseWriter, q *dns.Msg) { _, _ = inZone(q).WriteTo(w) }

func TestDNS(t *testing.T) {
	address := nameServer(t, zone)
	for _, transport := range []string{"", "tcp"} {
		spec := Spec{Kind: kindDNS, Target: address, Name: "www.example", Transport: transport}
		judges(t, spec, "")
		spec.Expect = "192.0.2.7"
		judges(t, spec, "")
		spec.Expect = "192.0.2.8"
		judges(t, spec, "does not contain")
		spec.Expect, spec.Type = "", "aaaa"
		judges(t, spec, "has no AAAA record of www.example")
		spec.Name, spec.Type = "ftp.example", ""
		judges(t, spec, "NXDOMAIN")
	}
}

func TestNameServersThatMisbehave(t *testing.T) {
	ask := func(address, transport string) Spec {
		return Spec{Kind: kindDNS, Target: address, Name: "www.example", Transport: transport}
	}
	silent := nameServer(t, func(dns.ResponseWriter, *dns.Msg) {})
	judges(t, short(ask(silent, "udp")), "in time")
	judges(t, short(ask(silent, "tcp")), "in time")
	judges(t, ask(refusing(t), "udp"), "connection refused")
	judges(t, ask(refusing(t), "tcp"), "connection refused")
	refuses := nameServer(t, func(w dns.ResponseWriter, q *dns.Msg) {
		_, _ = replyTo(q, dns.RcodeRefused).WriteTo(w)
	})
	judges(t, ask(refuses, "udp"), "REFUSED")
	garbage := nameServer(t, func(w dns.ResponseWriter, q *dns.Msg) {
		_, _ = (&dns.Msg{Data: []byte{byte(q.ID >> 8), byte(q.ID), 0x80, 0, 0, 1, 0, 9, 0, 9, 0, 9, 0xc0, 0x0c}}).WriteTo(w)
	})
	for name, s := range map[string]Spec{
		"garbage over udp": ask(garbage, "udp"),
		"garbage over tcp": ask(garbage, "tcp"),
		"closes early":     ask(listen(t, says("\x02")), "tcp"),
		"resets":           ask(listen(t, resets), "tcp"),
		"sends for ever":   ask(listen(t, endless("", "x")), "tcp"),
		"another's answer": short(ask(nameServer(t, func(w dns.ResponseWriter, q *dns.Msg) {
			q.ID++
			zone(w, q)
		}), "udp")),
		"another question": ask(nameServer(t, func(w dns.ResponseWriter, q *dns.Msg) {
			q.Question[0].Header().Name = "other.example."
			zone(w, q)
		}), "udp"),
	} {
		assert.NotEmpty(t, once(t, s), "%s: it is well", name)
	}
}

// An answer that is longer than the client says is cut off, and then it is there over TCP.
func TestLongAnswersOfNameServers(t *testing.T) {
	for name, knowsEDNS := range map[string]bool{"new": true, "old": false} {
		for _, length := range []int{600, 3000} {
			address := nameServer(t, func(w dns.ResponseWriter, q *dns.Msg) {
				answer := replyTo(q, dns.RcodeSuccess)
				answer.Answer = []dns.RR{&dns.TXT{
					Hdr: *q.Question[0].Header(),
					Txt: append(slices.Repeat([]string{strings.Repeat("x", 200)}, length/200), "end"),
				}}
				if w.LocalAddr().Network() == "udp" && answer.Len() > max(int(q.UDPSize), dns.MinMsgSize) {
					dnsutil.Truncate(answer)
				}
				if !knowsEDNS && q.UDPSize != 0 {
					answer.Rcode = dns.RcodeFormatError
				}
				_, _ = answer.WriteTo(w)
			})
			t.Run(fmt.Sprint(name, length), func(t *testing.T) {
				judges(t, Spec{Kind: kindDNS, Target: address, Name: "www.example", Type: "txt", Expect: "end"}, "")
			})
		}
	}
}

// With status, a server can be checked without a name that it knows.
func TestDNSResponseCodes(t *testing.T) {
	spec := Spec{Kind: kindDNS, Target: nameServer(t, zone), Name: "ftp.example", Status: "0,3"}
	judges(t, spec, "")
	spec.Name, spec.Type = "www.example", "MX"
	judges(t, spec, "")
	spec.Target = nameServer(t, func(w dns.ResponseWriter, q *dns.Msg) {
		_, _ = (&dns.Msg{ID: q.ID, Response: true, Rcode: dns.RcodeRefused}).WriteTo(w)
	})
	judges(t, spec, "REFUSED")
	spec.Status = "5"
	judges(t, spec, "")
}

func TestFlawsThatResolversAcceptFailNoNameServer(t *testing.T) {
	// edits answers over UDP with changed bytes.
	edits := func(edit func(data []byte) []byte) func(dns.ResponseWriter, *dns.Msg) {
		return func(w dns.ResponseWriter, q *dns.Msg) {
			answer := inZone(q)
			if answer.Pack() == nil && w.LocalAddr().Network() == "udp" {
				answer.Data = edit(answer.Data)
			}
			_, _ = answer.WriteTo(w)
		}
	}
	const flagsAt, truncated, codeAt = 2, 0x02, 3
	for name, reply := range map[string]func(dns.ResponseWriter, *dns.Msg){
		"padding": edits(func(data []byte) []byte { return append(data, 0, 0, 0) }),
		"truncated within a record": edits(func(data []byte) []byte {
			data[flagsAt] |= truncated
			return data[:len(data)-2]
		}),
		"a bare header": edits(func(data []byte) []byte {
			data[codeAt] |= dns.RcodeRefused
			return data[:dns.MsgHeaderSize]
		}),
		"a late answer comes first": func(w dns.ResponseWriter, q *dns.Msg) {
			late := replyTo(q, dns.RcodeServerFailure)
			late.ID++
			_, _ = late.WriteTo(w)
			zone(w, q)
		},
	} {
		t.Run(name, func(t *testing.T) {
			judges(t, Spec{Kind: kindDNS, Target: nameServer(t, reply), Name: "www.example", Status: "0,5"}, "")
		})
	}
}

func TestDNSAsksForRareTypes(t *testing.T) {
	address := nameServer(t, func(w dns.ResponseWriter, q *dns.Msg) {
		answer := replyTo(q, dns.RcodeSuccess)
		if _, kind := dnsutil.Question(q); kind == dns.TypeAPL {
			answer.Answer = q.Question
		}
		_, _ = answer.WriteTo(w)
	})
	judges(t, Spec{Kind: kindDNS, Target: address, Name: "www.example", Type: "apl"}, "")
	judges(t, Spec{Kind: kindDNS, Target: address, Name: "www.example", Type: "IPSECKEY"}, "has no IPSECKEY record")
}

func TestAResponseCodeHasTheNameThatDigPrints(t *testing.T) {
	assert.EqualError(t, dnsQuery{}.judge(&dns.Msg{Rcode: dns.RcodeNotImplemented}), "the answer is error 4 NOTIMP")
}
