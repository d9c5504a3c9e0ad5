package transport

import (
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"encoding/hex"
	"errors"
	"fmt"
	"strings"
	"unicode/utf8"
)

// ErrCode is wrapped by the errors of codes that nobody takes.
var ErrCode = errors.New("unknown code")

// Code is the secret of an invitation. People type it.
type Code struct{ secret [16]byte }

var letters = base32.StdEncoding.WithPadding(base32.NoPadding)

func newCode() Code {
	var c Code
	rand.Read(c.secret[:]) // never fails
	return c
}

// Text is the code in groups of four letters.
func (c Code) Text() string {
	text := letters.EncodeToString(c.secret[:])
	for i := 4; i < len(text); i += 5 {
		text = text[:i] + "-" + text[i:]
	}
	return text
}

// ParseCode reads a code as people type it. It has no 0, 1 and 8, so these stand for O, I and B.
func ParseCode(text string) (Code, error) {
	plain := strings.NewReplacer("-", "", " ", "", "0", "O", "1", "I", "8", "B").Replace(strings.ToUpper(text))
	secret, err := letters.DecodeString(plain)
	var c Code
	if err != nil || copy(c.secret[:], secret) != len(secret) || len(secret) != len(c.secret) {
		return Code{}, fmt.Errorf("%w: it has 26 characters, and %q has %d", ErrCode, text, utf8.RuneCountInString(plain))
	}
	return c, nil
}

// derive returns bytes that only those who have the code can know.
func (c Code) derive(label string, size int) []byte {
	key, err := hkdf.Key(sha256.New, c.secret[:], []byte("earshot"), label, size)
	if err != nil {
		panic(err) // only for sizes that no caller has
	}
	return key
}

// id names the invitation in the handshake, where everybody can read it. It reveals nothing of the code.
func (c Code) id() string { return hex.EncodeToString(c.derive("join id 1", 16)) }
