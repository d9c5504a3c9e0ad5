package load

import (
	"bufio"
	"context"
	"fmt"
	"net/netip"

	"codeberg.org/miekg/dns"
	"codeberg.org/miekg/dns/dnsutil"
)

// startDNS returns when the server listens. It ends with the process.
func startDNS(address string, handler dns.Handler) error {
	started := make(chan error, 1)
	server := &dns.Server{Addr: address, Net: "udp4", Handler: handler, NotifyStartedFunc: func(context.Context) { started <- nil }}
	go func() { started <- server.ListenAndServe() }()
	return <-started
}

// answerDNS gives each name the address 127.0.0.1, and adds the node's name as a text.
func answerDNS(name string, d *defects) dns.HandlerFunc {
	return func(_ context.Context, w dns.ResponseWriter, question *dns.Msg) {
		if d.meets(IgnoresLoopback, w.RemoteAddr().String()) {
			return
		}
		answer := dnsutil.SetReply(new(dns.Msg), question)
		header := *question.Question[0].Header()
		switch {
		case d.has(AnswersErrors):
			answer.Rcode = dns.RcodeServerFailure
		case d.meets(RefusesLoopback, w.RemoteAddr().String()):
			answer.Rcode = dns.RcodeRefused
		default:
			answer.Answer = []dns.RR{&dns.A{Hdr: header, Addr: netip.AddrFrom4([4]byte{127, 0, 0, 1})}}
			answer.Extra = []dns.RR{&dns.TXT{Hdr: header, Txt: []string{name}}}
		}
		_, _ = answer.WriteTo(w) // the client notices a lost answer
	}
}

// DNSQuery is a request for the server of Service.DNS.
func DNSQuery() []byte {
	query := dns.NewMsg("localhost.", dns.TypeA)
	_ = query.Pack() // the name is valid
	return query.Data
}

// ReadDNS reads one datagram, and returns the node's name.
func ReadDNS(in *bufio.Reader) (node string, err error) {
	datagram := make([]byte, dns.MinMsgSize)
	size, err := in.Read(datagram)
	if err != nil {
		return "", err
	}
	answer := dns.Msg{Data: datagram[:size]}
	if err := answer.Unpack(); err != nil {
		return "", err
	}
	for _, record := range answer.Extra {
		if text, isText := record.(*dns.TXT); isText {
			return text.Txt[0], nil
		}
	}
	return "", fmt.Errorf("answer: %s", dns.RcodeToString[answer.Rcode])
}
