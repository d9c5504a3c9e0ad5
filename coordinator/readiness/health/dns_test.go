package health

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/miekg/dns"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// nameServer starts a name server at a free port, for UDP and TCP.
func nameServer(t *testing.T, handler dns.HandlerFunc) string {
	t.Helper()
	packets, err := net.ListenPacket("udp", "127.0.0.1:0")
	require.NoError(t, err)
	address := packets.LocalAddr().String()
	stream, err := net.Listen("tcp", address)
	if errors.Is(err, syscall.EADDRINUSE) { // the port was free for UDP only
		defer packets.Close()
		return nameServer(t, handler)
	}
	require.NoError(t, err)
	for _, s := range []*dns.Server{{PacketConn: packets, Handler: handler}, {Listener: stream, Handler: handler}} {
		go func() { _ = s.ActivateAndServe() }()
	}
	t.Cleanup(func() {
		packets.Close()
		stream.Close()
	})
	return address
}

// zone answers for one name.
func zone(w dns.ResponseWriter, q *dns.Msg) {
	answer := new(dns.Msg)
	answer.SetReply(q)
	switch {
	case q.Question[0].Name != "www.example.":
		answer.Rcode = dns.RcodeNameError
	case q.Question[0].Qtype == dns.TypeA:
		record, err := dns.NewRR("www.example. 60 IN A 192.0.2.7")
		if err != nil {
			return
		}
		answer.Answer = append(answer.Answer, record)
	}
	_ = w.WriteMsg(answer)
}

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
		answer := new(dns.Msg)
		_ = w.WriteMsg(answer.SetRcode(q, dns.RcodeRefused))
	})
	judges(t, ask(refuses, "udp"), "REFUSED")
	garbage := nameServer(t, func(w dns.ResponseWriter, q *dns.Msg) {
		_, _ = w.Write([]byte{byte(q.Id >> 8), byte(q.Id), 0x80, 0, 0, 1, 0, 9, 0, 9, 0, 9, 0xc0, 0x0c})
	})
	for name, s := range map[string]Spec{
		"garbage over udp": ask(garbage, "udp"),
		"garbage over tcp": ask(garbage, "tcp"),
		"closes early":     ask(listen(t, says("\x02")), "tcp"),
		"resets":           ask(listen(t, resets), "tcp"),
		"sends for ever":   ask(listen(t, endless("", "x")), "tcp"),
		"another's answer": short(ask(nameServer(t, func(w dns.ResponseWriter, q *dns.Msg) {
			q.Id++
			zone(w, q)
		}), "udp")),
		"another question": ask(nameServer(t, func(w dns.ResponseWriter, q *dns.Msg) {
			q.Question[0].Name = "other.example."
			zone(w, q)
		}), "udp"),
	} {
		assert.NotEmpty(t, once(t, s), "%s: it is well", name)
	}
}

// An answer that is longer than the client says is cut off, and then it is there over TCP.
func TestLongAnswersOfNameServers(t *testing.T) {
	for name, handler := range map[string]func(q, answer *dns.Msg, size int){
		"new": func(_, answer *dns.Msg, size int) { answer.Truncate(size) },
		"old": func(q, answer *dns.Msg, size int) {
			if answer.Truncate(size); q.IsEdns0() != nil {
				answer.SetRcode(q, dns.RcodeFormatError)
			}
		},
	} {
		for _, length := range []int{600, 3000} {
			address := nameServer(t, func(w dns.ResponseWriter, q *dns.Msg) {
				answer := new(dns.Msg)
				answer.SetReply(q)
				answer.Answer = []dns.RR{&dns.TXT{
					Hdr: dns.RR_Header{Name: q.Question[0].Name, Rrtype: dns.TypeTXT, Class: dns.ClassINET},
					Txt: append(slices.Repeat([]string{strings.Repeat("x", 200)}, length/200), "end"),
				}}
				size := dns.MaxMsgSize
				if w.LocalAddr().Network() == "udp" {
					size = dns.MinMsgSize
					if options := q.IsEdns0(); options != nil {
						size = int(options.UDPSize())
					}
				}
				handler(q, answer, size)
				_ = w.WriteMsg(answer)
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
		_ = w.WriteMsg(&dns.Msg{MsgHdr: dns.MsgHdr{Id: q.Id, Response: true, Rcode: dns.RcodeRefused}})
	})
	judges(t, spec, "REFUSED")
	spec.Status = "5"
	judges(t, spec, "")
}
