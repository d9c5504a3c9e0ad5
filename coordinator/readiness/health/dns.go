package health

import (
	"cmp"
	"context"
	"fmt"
	"strings"

	"codeberg.org/miekg/dns"
	"codeberg.org/miekg/dns/dnsutil"
)

func (b *builder) dns() probe {
	s := b.spec
	q := dnsQuery{address: b.address(string(kindDNS), s.Target, "53"), name: s.Name, expect: b.expect()}
	switch {
	case s.Name == "":
		b.refuse("name", "missing; name what to ask the server for, as in www.example.com")
	case strings.Contains(s.Name, `\`):
		b.advise("write the character itself, without a backslash", "name", "%q has an escape", s.Name)
	case !dnsutil.IsName(dnsutil.Fqdn(s.Name)):
		b.refuse("name", "%q is not a domain name", s.Name)
	}
	q.kindName = strings.ToUpper(cmp.Or(s.Type, "A"))
	q.kind = cmp.Or(dns.StringToType[q.kindName], rareTypes[q.kindName])
	if q.kind == 0 {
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

// rareTypes are the types of records that the library has no names for. It shows their data in hexadecimal.
var rareTypes = map[string]uint16{
	"AMTRELAY": dns.TypeAMTRELAY, "APL": dns.TypeAPL, "ATMA": dns.TypeATMA, "IPSECKEY": dns.TypeIPSECKEY,
	"MAILA": dns.TypeMAILA, "MAILB": dns.TypeMAILB, "UNSPEC": dns.TypeUNSPEC,
}

// highestCode is the highest response code that fits into the header.
const highestCode = 15

type dnsQuery struct {
	address  string
	name     string
	kind     uint16
	kindName string
	network  string // "udp" or "tcp"
	expect   expectation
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
	query := &dns.Msg{ID: dns.ID(), RecursionDesired: true}
	query.Question = []dns.RR{&dns.RFC3597{Hdr: dns.Header{Name: dnsutil.Fqdn(q.name), Class: dns.ClassINET}, RRType: q.kind}} // it can be of any type
	if edns {
		query.UDPSize = longestDatagram
	}
	return exchangeDNS(ctx, network, q.address, query)
}

// codeName is the name of a response code as dig prints it.
func codeName(code uint16) string {
	if code == dns.RcodeNotImplemented {
		return "NOTIMP"
	}
	return dns.RcodeToString[code]
}

func (q dnsQuery) judge(answer *dns.Msg) error {
	if good := q.codes.have(int(answer.Rcode)) || q.codes == nil && answer.Rcode == dns.RcodeSuccess; !good {
		err := fmt.Errorf("the answer is error %d %s", answer.Rcode, codeName(answer.Rcode))
		if answer.Rcode == dns.RcodeRefused {
			return rejection{err}
		}
		return err
	}
	repeated := len(answer.Question) == 1 && strings.EqualFold(answer.Question[0].Header().Name, dnsutil.Fqdn(q.name))
	bareError := len(answer.Question) == 0 && answer.Rcode != dns.RcodeSuccess // as unbound refuses a client
	if !answer.Response || !repeated && !bareError {
		return errOtherQuestion
	}
	var records []string
	for _, record := range answer.Answer {
		if dns.RRToType(record) == q.kind {
			records = append(records, record.String())
		}
	}
	if len(records) == 0 && q.codes == nil {
		return fmt.Errorf("has no %s record of %s", q.kindName, q.name)
	}
	return q.expect.in([]byte(strings.Join(records, "\n")), "the answer")
}
