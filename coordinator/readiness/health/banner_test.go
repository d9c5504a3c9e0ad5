package health

import (
	"bufio"
	"encoding/binary"
	"io"
	"net"
	"testing"

	"github.com/stretchr/testify/assert"
)

// mysqlPacket is a packet as MySQL frames them.
func mysqlPacket(body string) string {
	n := len(body)
	return string([]byte{byte(n), byte(n >> 8), byte(n >> 16), 0}) + body
}

// postgresMessage is a message as PostgreSQL frames them.
func postgresMessage(kind byte, body string) string {
	return string(binary.BigEndian.AppendUint32([]byte{kind}, uint32(4+len(body)))) + body
}

func postgresError(code string) string {
	return postgresMessage('E', "SFATAL\x00VFATAL\x00C"+code+"\x00Mwords for people\x00\x00")
}

// answersTo answers the right question only.
func answersTo(question, answer string) func(net.Conn) {
	return func(conn net.Conn) {
		got := make([]byte, len(question))
		if _, err := io.ReadFull(conn, got); err == nil && string(got) == question {
			_, _ = io.WriteString(conn, answer)
			awaitClose(conn)
		}
	}
}

func TestGreetings(t *testing.T) {
	startup := string(postgresStartup())
	for _, tt := range []struct {
		protocol string
		server   func(net.Conn)
		want     string
	}{
		{"smtp", stops("220 mail.example ESMTP Postfix\r\n"), ""},
		{"smtp", stops("220-mail.example ESMTP Exim\r\n220 go on\r\n"), ""},
		{"smtp", stops("421 too busy\r\n"), `greets with "421 too busy"`},
		{"smtp", says("554 no service\r\n"), "554"},
		{"ftp", stops("220 ready\r\n"), ""},
		{"pop3", stops("+OK Dovecot ready.\r\n"), ""},
		{"pop3", stops("-ERR no\r\n"), "-ERR"},
		{"imap", stops("* OK [CAPABILITY IMAP4rev1] Dovecot ready.\r\n"), ""},
		{"imap", stops("* PREAUTH welcome\r\n"), ""},
		{"imap", stops("* BYE too many\r\n"), "BYE"},
		{"ssh", stops("SSH-2.0-OpenSSH_9.2\r\n"), ""},
		{"redis", answersTo("PING\r\n", "+PONG\r\n"), ""},
		{"redis", answersTo("PING\r\n", "-NOAUTH Authentication required.\r\n"), ""},
		{"redis", answersTo("PING\r\n", "-LOADING Redis is loading the dataset in memory\r\n"), "LOADING"},
		{"mysql", stops(mysqlPacket("\x0a8.0.36\x00abcdefgh")), ""},
		{"mysql", stops(mysqlPacket("\xff\x10\x04Too many connections")), "error 1040: Too many connections"},
		{"mysql", stops(mysqlPacket("\xff\x6a\x04Host '10.0.0.1' is not allowed to connect")), ""},
		{"mysql", stops(mysqlPacket("\xff\x69\x04Host '10.0.0.1' is blocked because of many connection errors")), "error 1129"},
		{"mysql", stops(mysqlPacket("what else")), "like a MySQL server"},
		{"mysql", stops("HTTP/1.1 400 Bad Request\r\n\r\n"), "like a MySQL server"},
		{"postgres", answersTo(startup, postgresMessage('R', "\x00\x00\x00\x0aSCRAM-SHA-256\x00\x00")), ""},
		{"postgres", answersTo(startup, postgresError("28000")), ""},
		{"postgres", answersTo(startup, postgresError("57P03")), "57P03: words for people"},
		{"postgres", answersTo(startup, postgresError("53300")), "53300"},
		{"postgres", answersTo(startup, "HTTP/1.1 400 Bad Request\r\n\r\n"), "like a PostgreSQL server"},
		{"postgres", answersTo(startup, postgresMessage('E', "garbage")), "like a PostgreSQL server"},
	} {
		spec := Spec{Kind: kindBanner, Target: tt.protocol, Address: listen(t, tt.server)}
		if tt.want == "" {
			judges(t, spec, "")
			continue
		}
		judges(t, spec, tt.want)
	}
}

// Faults that servers of every kind can have.
func TestBannerCheckFailsWithoutValidGreeting(t *testing.T) {
	const late = "no complete answer in time"
	for protocol := range protocols() {
		for name, tt := range map[string]struct {
			address string
			want    string
		}{
			"refuses":        {refusing(t), "connection refused"},
			"hangs":          {listen(t, hangs), late},
			"closes at once": {listen(t, func(net.Conn) {}), ""},
			"resets":         {listen(t, resets), ""},
			"garbage":        {listen(t, says("\x00\x01\x02\x03\xff\xfe\n\n")), ""},
			"stops half-way": {listen(t, stops("2")), late},
			"sends for ever": {listen(t, endless("", "x")), ""},
			"zeroes":         {listen(t, endless("", "\x00")), ""},
		} {
			t.Run(protocol+" "+name, func(t *testing.T) {
				spec := Spec{Kind: kindBanner, Target: protocol, Address: tt.address}
				switch tt.want {
				case late:
					judges(t, short(spec), late)
				case "":
					assert.NotEmpty(t, once(t, spec), "it is well")
				default: // a busy machine may take longer than short allows
					judges(t, spec, tt.want)
				}
			})
		}
	}
}

func TestABannerCanBeExpected(t *testing.T) {
	spec := Spec{Kind: kindBanner, Target: "smtp", Address: listen(t, stops("220 mail.example ESMTP\r\n")), Expect: "mail.example"}
	judges(t, spec, "")
	spec.Expect = "/^220 other/"
	judges(t, spec, "does not match")
}

// Servers log a lost connection unless the client says goodbye.
func TestABannerCheckEndsItsSession(t *testing.T) {
	for _, tt := range []struct{ protocol, greeting, bye string }{
		{"smtp", "220 mail.example\r\n", "QUIT\r\n"},
		{"smtp", "220-mail.example\r\n220 go on\r\n", "QUIT\r\n"},
		{"smtp", "220-wait for the rest\r\n", ""},
		{"ftp", "220-Welcome\r\nto this server\r\n220 ready\r\n", "QUIT\r\n"},
		{"pop3", "+OK\r\n", "QUIT\r\n"},
		{"imap", "* OK\r\n", "a LOGOUT\r\n"},
	} {
		heard := make(chan string, 1)
		judges(t, Spec{Kind: kindBanner, Target: tt.protocol, Address: listen(t, func(conn net.Conn) {
			_, _ = io.WriteString(conn, tt.greeting)
			text, _ := bufio.NewReader(conn).ReadString('\n')
			heard <- text
		})}, "")
		if got := <-heard; got != tt.bye {
			t.Errorf("after %q the server heard %q, want %q", tt.greeting, got, tt.bye)
		}
	}
}
