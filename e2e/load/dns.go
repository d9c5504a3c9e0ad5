package load

import (
	"bufio"
	"fmt"
	"net"

	"github.com/miekg/dns"
)

// answerDNS gives each name the address 127.0.0.1, and adds the node's name as a text.
func answerDNS(name string, d *defects) dns.HandlerFunc {
	return func(w dns.ResponseWriter, question *dns.Msg) {
		if d.meets(IgnoresLoopback, w.RemoteAddr().String()) {
			return
		}
		answer := new(dns.Msg).SetReply(question)
		header := func(kind uint16) dns.RR_Header {
			return dns.RR_Header{Name: question.Question[0].Name, Rrtype: kind, Class: dns.ClassINET}
		}
		switch {
		case d.has(AnswersErrors):
			answer.Rcode = dns.RcodeServerFailure
		case d.meets(RefusesLoopback, w.RemoteAddr().String()):
			answer.Rcode = dns.RcodeRefused
		default:
			answer.Answer = []dns.RR{&dns.A{Hdr: header(dns.TypeA), A: net.IPv4(127, 0, 0, 1)}}
			answer.Extra = []dns.RR{&dns.TXT{Hdr: header(dns.TypeTXT), Txt: []string{name}}}
		}
		_ = w.WriteMsg(answer) // the client notices a lost answer
	}
}

// DNSQuery is a request for the server of Service.DNS.
func DNSQuery() []byte {
	query, _ := new(dns.Msg).SetQuestion("localhost.", dns.TypeA).Pack() // the name is valid
	return query
}

// ReadDNS reads one datagram, and returns the node's name.
func ReadDNS(in *bufio.Reader) (node string, err error) {
	datagram := make([]byte, dns.MinMsgSize)
	size, err := in.Read(datagram)
	if err != nil {
		return "", err
	}
	var answer dns.Msg
	if err := answer.Unpack(datagram[:size]); err != nil {
		return "", err
	}
	for _, record := range answer.Extra {
		if text, isText := record.(*dns.TXT); isText {
			return text.Txt[0], nil
		}
	}
	return "", fmt.Errorf("answer: %s", dns.RcodeToString[answer.Rcode])
}
