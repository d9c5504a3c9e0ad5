package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/miekg/dns"
)

func (b *builder) dns() probe {
	s := b.spec
	q := dnsQuery{address: b.address(string(kindDNS), s.Target, "53"), name: s.Name, expect: b.expect()}
	if s.Name == "" {
		b.refuse("name", "missing; name what to ask the server for, as in www.example.com")
	} else if _, ok := dns.IsDomainName(s.Name); !ok {
		b.refuse("name", "%q is not a domain name", s.Name)
	}
	var known bool
	q.kind, known = dns.StringToType[strings.ToUpper(cmp.Or(s.Type, "A"))]
	if !known {
		b.refuse("type", "%q is not a type of record (write it as in A, AAAA, MX or SOA)", s.Type)
	}
	q.network = cmp.Or(s.Transport, "udp")
	if q.network != "udp" && q.network != "tcp" {
		b.refuse("transport", "unknown value %q (use udp, tcp)", s.Transport)
	}
	if s.Status != "" {
		q.codes = b.statuses("", highestCode)
	}
	return q.probe()
}

// highestCode is the highest response code that fits into the header.
const highestCode = 15

type dnsQuery struct {
	address string
	name    string
	kind    uint16
	network string // "udp" or "tcp"
	expect  expectation
	// codes are the response codes of a healthy server. With them the answer needs no record.
	codes statuses
}

// longestDatagram is the size that servers use, because larger ones may come in fragments.
const longestDatagram = 1232

// probe sends the query. The answer must have a record of the type, and no error.
func (q dnsQuery) probe() probe {
	return func(ctx context.Context) error {
		answer, err := q.askWithFallbacks(ctx)
		if err != nil {
			return plainNetError(ctx, err)
		}
		return q.judge(answer)
	}
}

func (q dnsQuery) askWithFallbacks(ctx context.Context) (*dns.Msg, error) {
	answer, err := q.ask(ctx, q.network, q.network == "udp")
	if err != nil {
		return nil, err
	}
	if answer.Rcode == dns.RcodeFormatError || answer.Rcode == dns.RcodeNotImplemented {
		answer, err = q.ask(ctx, q.network, false) // an old server may not know EDNS0
		if err != nil {
			return nil, err
		}
	}
	if answer.Truncated {
		return q.ask(ctx, "tcp", false)
	}
	return answer, nil
}

// ask sends one query. Without the size that EDNS0 names, a server cuts an answer off after 512 bytes.
func (q dnsQuery) ask(ctx context.Context, network string, edns bool) (*dns.Msg, error) {
	client := &dns.Client{Net: network, Dialer: dialer()}
	if deadline, ok := ctx.Deadline(); ok {
		client.Timeout = time.Until(deadline) // else 2 s
		client.Dialer.Timeout = client.Timeout
	}
	question := new(dns.Msg)
	question.SetQuestion(dns.Fqdn(q.name), q.kind)
	if edns {
		question.SetEdns0(longestDatagram, false)
	}
	answer, _, err := client.ExchangeContext(ctx, question, q.address)
	return answer, err
}

func (q dnsQuery) judge(answer *dns.Msg) error {
	kind := dns.TypeToString[q.kind]
	if good := q.codes.have(answer.Rcode) || q.codes == nil && answer.Rcode == dns.RcodeSuccess; !good {
		err := fmt.Errorf("the answer is error %d %s", answer.Rcode, dns.RcodeToString[answer.Rcode])
		if answer.Rcode == dns.RcodeRefused {
			return rejection{err}
		}
		return err
	}
	repeated := len(answer.Question) == 1 && strings.EqualFold(answer.Question[0].Name, dns.Fqdn(q.name))
	bareError := len(answer.Question) == 0 && answer.Rcode != dns.RcodeSuccess // as unbound refuses a client
	if !answer.Response || !repeated && !bareError {
		return errors.New("the answer is for another question")
	}
	var records []string
	for _, record := range answer.Answer {
		if record.Header().Rrtype == q.kind {
			records = append(records, record.String())
		}
	}
	if len(records) == 0 && q.codes == nil {
		return fmt.Errorf("has no %s record of %s", kind, q.name)
	}
	return q.expect.in([]byte(strings.Join(records, "\n")), "the answer")
}
