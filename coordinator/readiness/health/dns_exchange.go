package health

import (
	"context"
	"encoding/binary"
	"errors"
	"net"

	"codeberg.org/miekg/dns"
)

var errOtherQuestion = errors.New("the answer is for another question")

// exchangeDNS sends a query and returns its answer. The library's client would fail a healthy server for a late answer
// to an earlier query, and for the flaws that unpackDNS accepts.
func exchangeDNS(ctx context.Context, network, address string, query *dns.Msg) (*dns.Msg, error) {
	if err := query.Pack(); err != nil {
		return nil, err
	}
	conn, err := dialBy(ctx, dialer(), network, address)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	data := query.Data
	if network == "tcp" {
		data = append(binary.BigEndian.AppendUint16(nil, uint16(len(data))), data...)
	}
	if _, err := conn.Write(data); err != nil {
		return nil, err
	}
	for {
		answer, err := readDNS(conn)
		if err != nil || answer.ID == query.ID {
			return answer, err
		}
		if network == "tcp" {
			return nil, errOtherQuestion
		}
	}
}

func readDNS(conn net.Conn) (*dns.Msg, error) {
	answer := &dns.Msg{Data: make([]byte, longestDatagram)} // it grows for TCP
	if _, err := answer.ReadFrom(conn); err != nil {
		return nil, err
	}
	return answer, unpackDNS(answer)
}

// unpackDNS accepts what simple servers send and resolvers accept: a bare header that still counts the question, a
// truncated answer that still counts its records, and padding at the end.
func unpackDNS(answer *dns.Msg) error {
	err := answer.Unpack()
	if err == nil || len(answer.Data) == dns.MsgHeaderSize || answer.Truncated {
		return nil
	}
	answer.Options = dns.MsgOptionUnpackAnswer
	return answer.Unpack()
}
