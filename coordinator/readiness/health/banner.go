package health

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"slices"
	"strings"
	"time"
)

// protocol is how a server of one kind greets.
type protocol struct {
	port    string // unless the check names one
	request []byte // before the server speaks, or nil
	// readGreeting reads the greeting and returns it for expect. The error says why a healthy server would not greet
	// so.
	readGreeting func(*bufio.Reader) ([]byte, error)
	// bye ends the session. Without it the server logs a lost connection.
	bye string
	// locksOut: the server may lock out a host that often connects without a login.
	locksOut bool
}

func protocols() map[string]protocol {
	return map[string]protocol{
		"smtp":     {port: "25", readGreeting: line("220"), bye: "QUIT\r\n"},
		"ftp":      {port: "21", readGreeting: line("220"), bye: "QUIT\r\n"},
		"pop3":     {port: "110", readGreeting: line("+OK"), bye: "QUIT\r\n"},
		"imap":     {port: "143", readGreeting: line("* OK", "* PREAUTH"), bye: "a LOGOUT\r\n"},
		"ssh":      {port: "22", readGreeting: line("SSH-"), locksOut: true},
		"redis":    {port: "6379", request: []byte("PING\r\n"), readGreeting: line("+PONG", "-NOAUTH")},
		"mysql":    {port: "3306", readGreeting: mysqlGreeting, locksOut: true},
		"postgres": {port: "5432", request: postgresStartup(), readGreeting: postgresAnswer},
	}
}

func (b *builder) banner() probe {
	s := b.spec
	p, ok := protocols()[s.Target]
	if !ok {
		known := slices.Sorted(maps.Keys(protocols()))
		b.refuse(string(kindBanner), "unknown protocol %q (use %s)", s.Target, strings.Join(known, ", "))
		return nil
	}
	address := b.address("address", cmp.Or(s.Address, "127.0.0.1"), p.port)
	expect := b.expect()
	return b.connecting(address, func(connect connector) probe { return bannerProbe(p, connect, address, expect) })
}

// bannerProbe checks the greeting of a server.
func bannerProbe(p protocol, connect connector, address string, expect expectation) probe {
	return func(ctx context.Context) error {
		conn, err := connect(ctx, address)
		if err != nil {
			return err
		}
		defer conn.Close()
		if len(p.request) > 0 {
			if _, err := conn.Write(p.request); err != nil {
				return plainNetError(ctx, err)
			}
		}
		limited := &io.LimitedReader{R: conn, N: maxGreeting}
		r := bufio.NewReader(limited)
		words, err := p.readGreeting(r)
		if err != nil && limited.N == 0 {
			return fmt.Errorf("the greeting %w %d KiB", errTooLong, maxGreeting>>10)
		}
		if err != nil {
			return plainNetError(ctx, err)
		}
		if p.bye != "" {
			sayBye(ctx, conn, r, words, p.bye)
		}
		return expect.in(words, "the greeting")
	}
}

// byeLimit is how long a server may take to end the session.
const byeLimit = 500 * time.Millisecond

// sayBye ends a session after its greeting. The server has passed the check, whatever happens here.
func sayBye(ctx context.Context, conn net.Conn, r *bufio.Reader, greeting []byte, bye string) {
	ctx, cancel := context.WithTimeout(ctx, byeLimit)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	// "220-" begins a greeting of several lines. Mail servers take a client that interrupts it for a spammer.
	for more := bytes.HasPrefix(greeting, []byte("220-")); more; {
		text, err := r.ReadBytes('\n')
		if err != nil {
			return
		}
		more = !bytes.HasPrefix(text, []byte("220")) || bytes.HasPrefix(text, []byte("220-"))
	}
	if _, err := io.WriteString(conn, bye); err == nil {
		_, _ = io.Copy(io.Discard, r) // until the server closes: an unread reply would reset the connection
	}
}

// line reads one line, which must begin with one of the words.
func line(words ...string) func(*bufio.Reader) ([]byte, error) {
	return func(r *bufio.Reader) ([]byte, error) {
		text, err := r.ReadBytes('\n')
		if err != nil {
			return nil, err
		}
		text = bytes.TrimRight(text, "\r\n")
		for _, word := range words {
			if bytes.HasPrefix(text, []byte(word)) {
				return text, nil
			}
		}
		return nil, fmt.Errorf("greets with %q, not with %s", shorten(string(text)), strings.Join(words, " or "))
	}
}

var (
	errNoMySQL    = errors.New("does not greet like a MySQL server")
	errNoPostgres = errors.New("does not answer like a PostgreSQL server")
)

// mysqlNoAccount is the error of a healthy server that has no account for this host. Error 1129, a blocked host, is a
// failure: the server never blocks loopback, so the check has come by a proxy, whose clients are blocked, too.
const mysqlNoAccount = 1130

// mysqlGreeting reads the first packet of a MySQL or MariaDB server: a length of 3 bytes,
// a number, and the protocol's version or an error.
func mysqlGreeting(r *bufio.Reader) ([]byte, error) {
	var header [4]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return nil, err
	}
	length := int(header[0]) | int(header[1])<<8 | int(header[2])<<16
	if length < 3 || length > maxGreeting-len(header) {
		return nil, errNoMySQL
	}
	packet := make([]byte, length)
	if _, err := io.ReadFull(r, packet); err != nil {
		return nil, err
	}
	switch packet[0] {
	case 9, 10:
		version, _, found := bytes.Cut(packet[1:], []byte{0})
		if !found {
			return nil, errNoMySQL
		}
		return version, nil
	case 0xff:
		number := binary.LittleEndian.Uint16(packet[1:3])
		if number == mysqlNoAccount {
			return packet[3:], nil
		}
		return nil, fmt.Errorf("refuses: error %d: %s", number, shorten(string(packet[3:])))
	}
	return nil, errNoMySQL
}

// postgresStartup is the first message of a client, because PostgreSQL does not greet
// by itself. pg_isready does the same.
func postgresStartup() []byte {
	const version = 3 << 16
	words := "user\x00earshot\x00database\x00postgres\x00\x00"
	message := binary.BigEndian.AppendUint32(nil, uint32(8+len(words)))
	message = binary.BigEndian.AppendUint32(message, version)
	return append(message, words...)
}

// postgresAnswer reads the answer: a request to log in, or an error. A healthy server may
// refuse this user. It has failed if it can serve no user.
func postgresAnswer(r *bufio.Reader) ([]byte, error) {
	var header [5]byte
	if _, err := io.ReadFull(r, header[:]); err != nil {
		return nil, err
	}
	length := int64(binary.BigEndian.Uint32(header[1:])) - 4
	kind := header[0]
	if (kind != 'R' && kind != 'E') || length < 4 || length > maxGreeting-int64(len(header)) {
		return nil, errNoPostgres
	}
	body := make([]byte, length)
	if _, err := io.ReadFull(r, body); err != nil {
		return nil, err
	}
	if kind == 'R' {
		return body, nil
	}
	var code, text string
	for field := range bytes.SplitSeq(body, []byte{0}) {
		switch {
		case len(field) == 0:
		case field[0] == 'C':
			code = string(field[1:])
		case field[0] == 'M':
			text = string(field[1:])
		}
	}
	switch {
	case code == "":
		return nil, errNoPostgres
	// "Cannot connect now", and the classes for a lack of resources.
	case strings.HasPrefix(code, "57P"), strings.HasPrefix(code, "53"):
		return nil, fmt.Errorf("refuses: %s: %s", code, shorten(text))
	}
	return body, nil
}
