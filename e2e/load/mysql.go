package load

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
)

// The server of Service.MySQL speaks enough for a health check. Its greeting has the node's name as the version, and it
// repeats the greeting for each byte that the client sends.

const (
	mysqlGreets = 10 // the protocol's version
	// mysqlRest is the size of what follows the version in a real greeting. The agents of 0.8.0 tell data from headers by size.
	mysqlRest    = 66
	mysqlBlocked = "\xff\x69\x04Host is blocked because of many connection errors"
)

func mysqlPacket(payload string) []byte {
	return append([]byte{byte(len(payload)), 0, 0, 0}, payload...)
}

func greetAsMySQL(conn net.Conn, name string, d *defects) {
	if d.meets(IgnoresLoopback, conn.RemoteAddr().String()) {
		return
	}
	if d.has(AnswersErrors) {
		_, _ = conn.Write(mysqlPacket(mysqlBlocked)) // the connection ends in any case
		return
	}
	greeting := mysqlPacket(fmt.Sprintf("%c%s\x00%s", mysqlGreets, name, make([]byte, mysqlRest)))
	for {
		if _, err := conn.Write(greeting); err != nil {
			return
		}
		if _, err := conn.Read(make([]byte, 1)); err != nil {
			return
		}
	}
}

// ReadMySQL reads a greeting, and returns the node's name.
func ReadMySQL(in *bufio.Reader) (node string, err error) {
	var header [4]byte
	if _, err := io.ReadFull(in, header[:]); err != nil {
		return "", err
	}
	payload := make([]byte, header[0])
	if _, err := io.ReadFull(in, payload); err != nil {
		return "", err
	}
	version, greets := bytes.CutPrefix(payload, []byte{mysqlGreets})
	if !greets {
		return "", fmt.Errorf("answer: %q", payload)
	}
	version, _, _ = bytes.Cut(version, []byte{0})
	return string(version), nil
}
